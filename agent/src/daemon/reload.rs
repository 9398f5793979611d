//! Reloads the configuration, on SIGHUP or for `serf reload`.

use std::sync::Arc;

use super::source::{Loaded, Source};
use super::start::Started;
use super::{preflight, supervisor};
use crate::agent::publish::state::configure_state;
use crate::rpc::protocol::ReloadResponse;
use crate::server::rpc::ReloadReply;
use crate::system::tasks;

impl Started {
    /// Applies the settings that can change at run time. The outcome goes to the console and `reply`.
    pub(super) async fn reload(&mut self, source: &Source, reply: Option<ReloadReply>) {
        supervisor::reloading();
        self.console.status("Reloading configuration...");
        let reply = move |outcome| drop(reply.map(|reply| reply.send(outcome)));
        match self.read(source).await {
            Ok(new) => {
                let published = self.apply(new).await;
                // Publishing waits for broadcasts, which must not delay signals.
                tasks::spawn(async move { reply(Ok(published.await)) });
            }
            Err(text) => {
                self.console
                    .status(&format!("Failed to reload configs: {text}"));
                reply(Err(format!(
                    "{text}\nThe agent keeps its current configuration"
                )));
            }
        }
        supervisor::reloaded();
    }

    /// Reads the configuration, and refuses it if a start would. A problem that the current configuration
    /// also has, such as a lost address, is the host's, and must not keep an operator from revoking a key.
    async fn read(&self, source: &Source) -> Result<Loaded, String> {
        let new = source.read()?;
        let mut problems = preflight::problems(&new).await;
        if !problems.is_empty() {
            let current = preflight::problems(&self.loaded).await;
            problems.retain(|problem| !current.contains(problem));
        }
        problems.into_iter().next().map_or(Ok(new), Err)
    }

    /// Applies the local settings. The returned future publishes the rest and completes the report.
    async fn apply(&mut self, new: Loaded) -> impl Future<Output = ReloadResponse> + use<> {
        new.hide_secrets();
        self.agent.set_secrets(&new.secrets);
        let wanted = self.agent.announcer.with_services(&new.settings.tags);
        let local = self.agent.handle.local().await;
        let tags_differ = local.is_ok_and(|local| local.tags() != wanted);
        let state_before = self.loaded.state.clone();
        let mut changes = self.loaded.replace(new, tags_differ);
        self.setup.send_modify(|setup| {
            setup.keys = self.loaded.keys_in_effect();
            setup.pending_keys = self.loaded.pending_keys();
        });
        let policy = self.loaded.signing.clone();
        self.agent.verifier.set_policy(policy).await;
        let mut errors = Vec::from_iter(self.agent.verifier.health_warning());
        match self.agent.handle.reload_keyring().await {
            Ok(true) => changes.push("Reloaded the keyring".to_owned()),
            Ok(false) => {}
            Err(error) => errors.push(format!("Keeping the current keys: {error}")),
        }
        if changes.is_empty() && errors.is_empty() {
            changes.push("Nothing has changed".to_owned());
        }
        let settings = &self.loaded.settings;
        let messages = [settings.warnings.clone(), changes].concat();
        for text in messages.iter().chain(&errors) {
            self.console.status(text);
        }
        self.agent.log.set_level(settings.log_level);
        let scripts = settings.event_handlers.clone();
        self.agent.handlers.replace(scripts, self.loaded.timeouts);
        let tags = self.loaded.own_tags();
        let state = self.loaded.state.clone();
        let discovery = self.loaded.discovery.clone();
        self.templates
            .follow(self.agent.catalogue(), discovery.templates.clone());
        let agent = Arc::clone(&self.agent);
        async move {
            let mut fail = |text: String| {
                tracing::error!(target: "agent", "{text}");
                errors.push(text);
            };
            if let Err(error) = agent
                .announcer
                .reload(discovery.services.clone(), tags)
                .await
            {
                fail(format!("Failed to update tags: {error}"));
            }
            if let Err(error) = configure_state(&agent.handle, &state_before, &state).await {
                fail(format!("Failed to update the state: {error}"));
            }
            // The templates log their own errors, but only when they next render.
            let verified = tokio::task::spawn_blocking(move || discovery.verify_templates());
            errors.extend(verified.await.ok().and_then(Result::err));
            ReloadResponse { messages, errors }
        }
    }
}

//! The client's requests, with a method for each.

use serf_core::StateScope;

use super::*;

impl Client {
    /// All members, of any status.
    ///
    /// # Errors
    /// As [`ClientError`]; likewise for all requests below.
    pub async fn members(&self) -> Result<Vec<msg::Member>, ClientError> {
        let response: msg::MembersResponse = self.fetch(command::MEMBERS, None).await?;
        Ok(response.members)
    }

    /// The members that match all patterns.
    ///
    /// # Errors
    /// As [`ClientError`], in particular if a pattern is invalid or too large. HashiCorp's agent then
    /// closes the connection without an error message.
    pub async fn members_filtered(
        &self,
        filter: &msg::MembersFilteredRequest,
    ) -> Result<Vec<msg::Member>, ClientError> {
        let answered = self.exchange(command::MEMBERS_FILTERED, Some(filter), Body::Always);
        Ok(answered.await?.decode::<msg::MembersResponse>()?.members)
    }

    /// Joins the cluster at these addresses, and returns how many were reached.
    ///
    /// # Errors
    /// As [`ClientError`], in particular if none was reached.
    pub async fn join(&self, addrs: &[String], replay: bool) -> Result<i32, ClientError> {
        let request = msg::JoinRequest {
            existing: addrs.to_vec(),
            replay,
        };
        let answered = self.exchange(command::JOIN, Some(&request), Body::Always);
        Ok(answered.await?.decode::<msg::JoinResponse>()?.num)
    }

    /// Sends a user event to all members. With `coalesce`, receivers may keep only the latest of
    /// several events of this name in quick succession.
    ///
    /// # Errors
    /// As [`ClientError`], in particular if the event is too large.
    pub async fn user_event(
        &self,
        name: &str,
        payload: &[u8],
        coalesce: bool,
    ) -> Result<(), ClientError> {
        let request = msg::EventRequest {
            name: name.to_owned(),
            payload: (!payload.is_empty()).then(|| Bytes(payload.to_vec())),
            coalesce,
        };
        self.execute(command::EVENT, &request).await
    }

    /// Declares a failed member as left; with `prune` also forgets it. An unknown name succeeds.
    ///
    /// # Errors
    /// As [`ClientError`].
    pub async fn force_leave(&self, name: &str, prune: bool) -> Result<(), ClientError> {
        let request = msg::ForceLeaveRequest {
            node: name.to_owned(),
            prune,
        };
        self.execute(command::FORCE_LEAVE, &request).await
    }

    /// Bans members from the cluster. Returns once this agent enforces the ban; the others follow.
    ///
    /// # Errors
    /// A name is invalid or the agent's own, the list is full, or the agent does not support bans.
    pub async fn ban(&self, names: &[String]) -> Result<(), ClientError> {
        self.change_bans(names.to_vec(), false).await
    }

    /// Lifts bans throughout the cluster.
    ///
    /// # Errors
    /// A name is not banned, or the agent does not support bans.
    pub async fn lift_bans(&self, names: &[String]) -> Result<(), ClientError> {
        self.change_bans(names.to_vec(), true).await
    }

    async fn change_bans(&self, nodes: Vec<String>, lift: bool) -> Result<(), ClientError> {
        let request = msg::BanRequest { nodes, lift };
        self.execute(command::BAN, &request).await
    }

    /// Returns the banned names, each with the time of its ban in milliseconds since 1970.
    ///
    /// # Errors
    /// The agent does not support bans.
    pub async fn bans(&self) -> Result<BTreeMap<String, i64>, ClientError> {
        let response: msg::BansResponse = self.fetch(command::BANS, None).await?;
        Ok(response.bans)
    }

    /// Makes the agent leave its cluster and end.
    ///
    /// # Errors
    /// As [`ClientError`]; the agent ends all the same if it got the request.
    pub async fn leave(&self) -> Result<(), ClientError> {
        let answered = self.exchange(command::LEAVE, None, Body::Never).await?;
        answered.into_result().map(drop)
    }

    /// Makes the agent reload its configuration, and waits until it is applied.
    ///
    /// # Errors
    /// The configuration is invalid, in which case nothing has changed, or the agent does not support
    /// the command. Parts that failed on their own are in [`msg::ReloadResponse::errors`].
    pub async fn reload(&self) -> Result<msg::ReloadResponse, ClientError> {
        self.fetch(command::RELOAD, None).await
    }

    /// Removes and then sets tags of the agent.
    ///
    /// # Errors
    /// As [`ClientError`].
    pub async fn update_tags(
        &self,
        set: BTreeMap<String, String>,
        delete: Vec<String>,
    ) -> Result<(), ClientError> {
        let request = msg::TagsRequest {
            tags: set,
            delete_tags: (!delete.is_empty()).then_some(delete),
        };
        self.execute(command::TAGS, &request).await
    }

    /// Returns the agent's statistics, by section and key.
    ///
    /// # Errors
    /// As [`ClientError`].
    pub async fn stats(&self) -> Result<msg::Stats, ClientError> {
        self.fetch(command::STATS, None).await
    }

    /// The coordinate of a member, or `None` if it is not known.
    ///
    /// # Errors
    /// As [`ClientError`].
    pub async fn coordinate(&self, node: &str) -> Result<Option<msg::Coordinate>, ClientError> {
        let request = msg::CoordinateRequest {
            node: node.to_owned(),
        };
        let response: msg::CoordinateResponse =
            self.fetch(command::GET_COORDINATE, Some(&request)).await?;
        Ok(response.ok.then_some(response.coord))
    }

    /// Sends a query. The agent streams the responses until the query times out.
    ///
    /// # Errors
    /// As [`ClientError`], in particular if the query is too large.
    pub async fn query(&self, request: &msg::QueryRequest) -> Result<Replies, ClientError> {
        let records = self.begin(command::QUERY, request, QUERY_CAPACITY).await?;
        Ok(Replies {
            records,
            over: false,
            missing: String::new(),
        })
    }

    /// Answers a query that came as a [`msg::QueryEventRecord`] of [`stream`](Self::stream), by
    /// its number.
    ///
    /// # Errors
    /// As [`ClientError`], in particular if it was answered before or its time is over.
    pub async fn respond(&self, id: u64, payload: &[u8]) -> Result<(), ClientError> {
        let request = msg::RespondRequest {
            id,
            payload: (!payload.is_empty()).then(|| Bytes(payload.to_vec())),
        };
        self.execute(command::RESPOND, &request).await
    }

    /// Installs a key, given in base64, on every member, which can then decrypt with it.
    ///
    /// # Errors
    /// As [`KeyFailure`]; likewise for the other key operations.
    pub async fn install_key(&self, key: &str) -> Result<msg::KeyResponse, KeyFailure> {
        self.keys(command::INSTALL_KEY, Some(key)).await
    }

    /// Makes every member encrypt with an installed key.
    ///
    /// # Errors
    /// As [`KeyFailure`].
    pub async fn use_key(&self, key: &str) -> Result<msg::KeyResponse, KeyFailure> {
        self.keys(command::USE_KEY, Some(key)).await
    }

    /// Removes a key from every member. It must not be the primary key.
    ///
    /// # Errors
    /// As [`KeyFailure`].
    pub async fn remove_key(&self, key: &str) -> Result<msg::KeyResponse, KeyFailure> {
        self.keys(command::REMOVE_KEY, Some(key)).await
    }

    /// The keys of all members, and how many have each.
    ///
    /// # Errors
    /// As [`KeyFailure`].
    pub async fn list_keys(&self) -> Result<msg::KeyResponse, KeyFailure> {
        self.keys(command::LIST_KEYS, None).await
    }

    /// Makes all members switch to a new random key. Old keys are removed, unless a member that has
    /// failed or left may need them to return.
    ///
    /// # Errors
    /// Fails if a live member does not confirm a step, which leaves the cluster working, or if the
    /// agent has no keyring file. HashiCorp's agents and releases before 0.1.4 lack this command.
    pub async fn rotate_key(&self) -> Result<msg::RotateKeyResponse, ClientError> {
        self.fetch(command::ROTATE_KEY, None).await
    }

    async fn keys(&self, command: &str, key: Option<&str>) -> Result<msg::KeyResponse, KeyFailure> {
        let request = key.map(|key| msg::KeyRequest {
            key: key.to_owned().into(),
        });
        let body = request.as_ref().map(|body| body as &(dyn Encode + Sync));
        let Answered { error, body } = self.exchange(command, body, Body::Always).await?;
        let response = msg::KeyResponse::decode(body).map_err(ClientError::from)?;
        match error.is_empty() {
            true => Ok(response),
            false => Err(KeyFailure {
                error: ClientError::Server(error),
                response,
            }),
        }
    }

    /// Returns a member's history as the agent saw it. HashiCorp's agents do not support this command;
    /// they answer [`UNSUPPORTED_COMMAND`](msg::error::UNSUPPORTED_COMMAND) and close the connection.
    ///
    /// # Errors
    /// As [`ClientError`].
    pub async fn why(&self, node: &str) -> Result<msg::WhyResponse, ClientError> {
        self.ask_why(node).await
    }

    /// As [`why`](Self::why), also of all members if the name is empty, and with how often each
    /// thing happened in a row.
    ///
    /// # Errors
    /// As [`ClientError`].
    pub async fn history(&self, node: &str) -> Result<msg::HistoryResponse, ClientError> {
        self.ask_why(node).await
    }

    async fn ask_why<T: Decode>(&self, node: &str) -> Result<T, ClientError> {
        let request = msg::WhyRequest {
            node: node.to_owned(),
        };
        self.fetch(command::WHY, Some(&request)).await
    }

    /// Drains or restores a service of the agent. HashiCorp's agents refuse this, as they do
    /// [`why`](Self::why).
    ///
    /// # Errors
    /// As [`ClientError`], in particular if the agent has no such service.
    pub async fn set_service(&self, name: &str, out: bool) -> Result<(), ClientError> {
        let request = msg::ServiceRequest {
            name: name.to_owned(),
            out,
        };
        self.execute(command::SERVICE, &request).await
    }

    /// Renders a template with the agent's current data. `name` appears in error messages. HashiCorp's
    /// agents refuse this, as they do [`why`](Self::why).
    ///
    /// # Errors
    /// As [`ClientError`], in particular if the template has a mistake.
    pub async fn render(&self, name: &str, template: &str) -> Result<String, ClientError> {
        let request = msg::RenderRequest {
            name: name.to_owned(),
            template: template.to_owned(),
        };
        let response: msg::RenderResponse = self.fetch(command::RENDER, Some(&request)).await?;
        Ok(response.text)
    }

    /// Returns the members' key-value state. HashiCorp's agents refuse this, as they do
    /// [`why`](Self::why).
    ///
    /// # Errors
    /// As [`ClientError`].
    pub async fn state(
        &self,
        request: &msg::StateRequest,
    ) -> Result<Vec<msg::StateEntry>, ClientError> {
        let response: msg::StateResponse = self.fetch(command::STATE, Some(request)).await?;
        Ok(response.entries)
    }

    /// Deletes and then sets keys of the agent's state. With `ttl`, the keys that are set expire after
    /// that time. HashiCorp's agents refuse this, as they do [`why`](Self::why).
    ///
    /// # Errors
    /// As [`ClientError`], in particular if the state would exceed its size limit.
    pub async fn change_state(
        &self,
        set: BTreeMap<String, String>,
        delete: Vec<String>,
        ttl: Option<Duration>,
    ) -> Result<(), ClientError> {
        self.change_state_in(StateScope::Both, set, delete, ttl)
            .await
    }

    /// Like [`change_state`](Self::change_state), which uses [`StateScope::Both`], with a choice of scope.
    ///
    /// # Errors
    /// See [`ClientError`]. Agents of version 0.1.1 do not support the other scopes.
    pub async fn change_state_in(
        &self,
        scope: StateScope,
        set: BTreeMap<String, String>,
        delete: Vec<String>,
        ttl: Option<Duration>,
    ) -> Result<(), ClientError> {
        let command = match scope {
            StateScope::Local => command::SET_LOCAL_STATE,
            StateScope::Cluster => command::SET_CLUSTER_STATE,
            _ => command::SET_STATE,
        };
        let ttl = ttl.map_or(0, |ttl| i64::try_from(ttl.as_nanos()).unwrap_or(i64::MAX));
        let delete = Some(delete);
        let request = msg::SetStateRequest { set, delete, ttl };
        self.execute(command, &request).await
    }

    /// Subscribes to the members' keys that begin with `prefix`. The stream has the current values and
    /// then each change, as [`msg::StateEntry`]. HashiCorp's agents refuse this, as they do
    /// [`why`](Self::why).
    ///
    /// # Errors
    /// As [`ClientError`].
    pub async fn watch_state(&self, prefix: &str) -> Result<Subscription, ClientError> {
        self.watch(command::WATCH_STATE, prefix).await
    }

    /// Like [`state`](Self::state), for the cluster's keys. Each entry names its last writer.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn cluster_state(
        &self,
        request: &msg::StateRequest,
    ) -> Result<Vec<msg::StateEntry>, ClientError> {
        let response: msg::StateResponse =
            self.fetch(command::CLUSTER_STATE, Some(request)).await?;
        Ok(response.entries)
    }

    /// Like [`watch_state`](Self::watch_state), for the cluster's keys.
    ///
    /// # Errors
    /// See [`ClientError`].
    pub async fn watch_cluster_state(&self, prefix: &str) -> Result<Subscription, ClientError> {
        self.watch(command::WATCH_CLUSTER_STATE, prefix).await
    }

    async fn watch(&self, command: &str, prefix: &str) -> Result<Subscription, ClientError> {
        let request = msg::StateRequest {
            prefix: prefix.to_owned(),
            ..msg::StateRequest::default()
        };
        self.begin(command, &request, STATE_CAPACITY).await
    }

    /// Subscribes to the agent's log: recent lines at or above the level, then new ones, each as
    /// a [`msg::LogRecord`].
    ///
    /// # Errors
    /// As [`ClientError`].
    pub async fn monitor(&self, level: &str) -> Result<Subscription, ClientError> {
        let request = msg::MonitorRequest {
            log_level: level.to_owned(),
        };
        self.begin(command::MONITOR, &request, SUBSCRIPTION_CAPACITY)
            .await
    }

    /// Subscribes to events by a comma-separated list of filters, such as `member-join,user`.
    ///
    /// # Errors
    /// As [`ClientError`].
    pub async fn stream(&self, filter: &str) -> Result<Subscription, ClientError> {
        let request = msg::StreamRequest {
            filter: filter.to_owned(),
        };
        self.begin(command::STREAM, &request, SUBSCRIPTION_CAPACITY)
            .await
    }

    /// Ends the subscription of this handle. Succeeds also when there is none.
    ///
    /// # Errors
    /// As [`ClientError`].
    pub async fn stop(&self, handle: u64) -> Result<(), ClientError> {
        let request = msg::StopRequest { stop: handle };
        self.execute(command::STOP, &request).await?;
        // Remove the subscription only now, because its records can arrive until the agent has answered.
        if let Some(waiting) = lock(&self.waiting).as_mut() {
            waiting.remove(&handle);
        }
        Ok(())
    }
}

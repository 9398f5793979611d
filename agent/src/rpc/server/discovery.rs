//! Renders a template for a client.

use crate::agent::Agent;
use crate::rpc::protocol::{RenderRequest, RenderResponse};
use crate::template;

/// Renders a template with what this agent sees now.
pub(super) async fn render(
    agent: &Agent,
    request: RenderRequest,
) -> Result<RenderResponse, String> {
    let view = agent
        .catalogue()
        .fresh()
        .await
        .map_err(|it| it.to_string())?;
    // The node shall not wait for it.
    let RenderRequest { name, template } = request;
    let render = move || template::render(&name, &template, &view);
    let text = tokio::task::spawn_blocking(render).await;
    let text = text.map_err(|error| error.to_string())??;
    Ok(RenderResponse { text })
}

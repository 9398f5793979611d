//! Renders a template for a client.

use crate::agent::Agent;
use crate::rpc::protocol::{RenderRequest, RenderResponse};
use crate::template;

/// Renders a template with what this agent sees now.
pub(super) async fn render(
    agent: &Agent,
    request: RenderRequest,
) -> Result<RenderResponse, String> {
    let snapshot = agent.catalogue().fresh().await;
    let snapshot = snapshot.map_err(|error| error.to_string())?;
    let text = template::preview(request.name, request.template, snapshot).await;
    let text = text.map_err(|error| error.to_string())?;
    Ok(RenderResponse { text })
}

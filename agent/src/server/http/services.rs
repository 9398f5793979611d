//! Routes that change this agent's services. All need the token.

use std::time::Duration;

use hyper::body::Incoming;
use hyper::{Request, StatusCode};
use serde_json::{Value, json};

use super::answer::Refusal;
use super::params::Params;
use super::send::body_of;
use crate::agent::publish::announcer::Announcer;
use crate::agent::reports::audit::Client;
use crate::discovery::service::ServiceError;
use crate::text::duration::GoDuration;

const MAX_BODY_BYTES: usize = 512 << 10;

/// Below the time after which the server gives up a request.
const MAX_WAIT: Duration = Duration::from_secs(100);

impl From<ServiceError> for Refusal {
    fn from(error: ServiceError) -> Self {
        let status = match error {
            ServiceError::Unknown { .. } => StatusCode::NOT_FOUND,
            ServiceError::Configured(_) => StatusCode::CONFLICT,
            ServiceError::Save(_) | ServiceError::Announce(_) => StatusCode::INTERNAL_SERVER_ERROR,
            _ => StatusCode::BAD_REQUEST,
        };
        Self(status, error.to_string())
    }
}

/// Handles `/v1/service` and the paths below it.
pub(super) async fn change(
    announcer: &Announcer,
    client: &Client,
    request: Request<Incoming>,
) -> Result<Value, Refusal> {
    let uri = request.uri().clone();
    let params = |known: &[&str]| Params::parse(uri.query(), known);
    let body = body_of(request, MAX_BODY_BYTES).await?;
    match uri.path() {
        "/v1/service/register" => {
            params(&[])?;
            client.asks_to_register(&body);
            return Ok(json!(announcer.register(&body).await?));
        }
        "/v1/service/deregister" => {
            let params = params(&["id"])?;
            let id = params.needed("id")?;
            client.asks_to_deregister(id);
            announcer.deregister(id).await?;
        }
        path @ ("/v1/service/pass" | "/v1/service/fail") => {
            let params = params(&["id"])?;
            let id = params.needed("id")?;
            let reason = String::from_utf8_lossy(&body);
            let failure = path.ends_with("fail").then_some(reason.trim());
            if announcer.heartbeat(id, failure).await? {
                client.has_reported(id, failure.is_none());
            }
        }
        _ => {
            let params = params(&["name", "id", "state", "reason", "wait"])?
                .only("state", &["out", "in"])?;
            let name = params.needed("id").or_else(|_| params.needed("name"))?;
            let out = params.needed("state")? == "out";
            let reason = out.then(|| params.last("reason").unwrap_or_default());
            let wait = match params.last("wait").map(str::parse) {
                None => None,
                Some(Ok(GoDuration(wait))) if wait <= MAX_WAIT => Some(wait),
                Some(_) => Err(format!(
                    "invalid wait: expected a duration of at most {MAX_WAIT:?}"
                ))?,
            };
            client.asks_to_drain(name, out);
            // Existing clients expect status 400 for every error of this route.
            announcer
                .set_drain(name, reason)
                .await
                .map_err(|it| it.to_string())?;
            if let Some(wait) = wait {
                let late = |error| Refusal(StatusCode::GATEWAY_TIMEOUT, format!("{error}"));
                return Ok(json!(
                    announcer.wait_for_drain(out, wait).await.map_err(late)?
                ));
            }
        }
    }
    Ok(json!({}))
}

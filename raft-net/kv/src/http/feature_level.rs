//! The routes of the feature level. The leader changes it; other nodes redirect to it.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::Response;

use super::{json, read_json};
use crate::failure::Failure;
use crate::level::WantedLevel;
use crate::service::Service;

/// `GET /feature-level`.
pub(super) async fn show(State(service): State<Arc<Service>>) -> Result<Response, Failure> {
    service.catch_up().await?;
    Ok(json(&service.feature_level().await?))
}

/// `PUT /feature-level` with `{"level": 1}` or `{"level": "latest"}`.
pub(super) async fn change(
    State(service): State<Arc<Service>>,
    request: Request,
) -> Result<Response, Failure> {
    let WantedLevel { level } = read_json(request).await?;
    Ok(json(&service.change_feature_level(level).await?))
}

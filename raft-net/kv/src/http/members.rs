//! Routes that change the members and the leader. The leader serves them; other nodes redirect to it.

use std::sync::Arc;

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Request, State};
use axum::response::Response;

use super::{body, in_path, json, read_json};
use crate::failure::Failure;
use crate::service::Service;
use crate::service::members::Introduced;
use crate::service::setup::SetupRequest;

/// `GET /member`: who this node is.
pub(super) async fn introduce(State(service): State<Arc<Service>>) -> Result<Response, Failure> {
    Ok(json(&service.introduction()?))
}

/// `GET /members`.
pub(super) async fn list(State(service): State<Arc<Service>>) -> Result<Response, Failure> {
    service.catch_up().await?;
    Ok(json(&service.members()))
}

/// `POST /connect` with `{"url": ..}`.
pub(super) async fn connect(
    State(service): State<Arc<Service>>,
    request: Request,
) -> Result<Response, Failure> {
    let url = read_json::<Introduced>(request).await?.for_connect()?;
    Ok(json(&service.connect(&url).await?))
}

/// `POST /members` with `{"url": ..}`.
pub(super) async fn add(State(service): State<Arc<Service>>, request: Request) -> Result<Response, Failure> {
    let Introduced { url, replaces } = read_json(request).await?;
    Ok(json(&service.add(&url, replaces).await?))
}

/// `PUT /members` with `{"voters": [..], "learners": [..]}`.
pub(super) async fn replace(
    State(service): State<Arc<Service>>,
    request: Request,
) -> Result<Response, Failure> {
    Ok(json(&service.replace_all(read_json(request).await?).await?))
}

/// `DELETE /members/{id}`.
pub(super) async fn remove(
    State(service): State<Arc<Service>>,
    id: Result<Path<u64>, PathRejection>,
) -> Result<Response, Failure> {
    Ok(json(&service.remove(node(id)?).await?))
}

/// `POST /members/{id}/ignore`.
pub(super) async fn ignore(
    State(service): State<Arc<Service>>,
    id: Result<Path<u64>, PathRejection>,
) -> Result<Response, Failure> {
    Ok(json(&service.ignore(node(id)?).await?))
}

/// `POST /transfer/{id}`.
pub(super) async fn transfer(
    State(service): State<Arc<Service>>,
    id: Result<Path<u64>, PathRejection>,
) -> Result<Response, Failure> {
    Ok(json(&service.hand_over(Some(node(id)?)).await?))
}

/// `POST /step-down`.
pub(super) async fn step_down(State(service): State<Arc<Service>>) -> Result<Response, Failure> {
    Ok(json(&service.hand_over(None).await?))
}

/// `POST /setup` at a member: goes on with a setup that did not end.
pub(super) async fn set_up(
    State(service): State<Arc<Service>>,
    request: Request,
) -> Result<Response, Failure> {
    let bytes = body(request.into_body()).await?;
    let wanted = SetupRequest::parse(&bytes)?;
    Ok(json(&service.set_up_again(&wanted).await?))
}

fn node(id: Result<Path<u64>, PathRejection>) -> Result<u64, Failure> {
    in_path(id, "a node's id is a number: see GET /members")
}

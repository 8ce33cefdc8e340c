//! Pipelined requests for keys overlap. hyper hands over a request only after the answer to the one before, so the
//! later ones are begun here, from a copy of their bytes. hyper still reads each request and writes each answer.
//!
//! [`crate::service::turn`] keeps their effects in order. A change that ends with a 504 may still take effect, even after a later one.
//! So the requests behind it are refused, and the connection ends with the last of them.
//!
//! Up to 32 requests to `/command` and `/key` that arrive together overlap. A follower forwards writes one after the
//! other, because forwarded commands may overtake each other. Requests above 32 KiB are handled one by one. So are all
//! further requests of a connection after a request with more than 32 headers, with `Transfer-Encoding`, `Expect` or
//! `Upgrade`, or with a `Connection` other than `keep-alive`. A client may close its sending side after its last
//! request, as `nc -N` does.

mod arrivals;
mod socket;

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;

use crate::failure::Failure;
use crate::service::turn::Run;

pub(super) use socket::Socket;

type Answer = Pin<Box<dyn Future<Output = Result<Response, !>> + Send>>;

/// The requests of one connection.
pub(super) struct Pipeline {
    socket: Socket,
    router: TowerToHyperService<Router>,
    run: Run,
    /// The requests of the run that hyper has not reached: first `begun`, then `waiting`. Each has its place.
    begun: VecDeque<(usize, Answer)>,
    waiting: VecDeque<(usize, Request)>,
    is_closing: bool,
    /// A request has ended with a 504, and others had been sent behind it.
    has_unknown: bool,
}

impl Pipeline {
    pub(super) fn new(socket: Socket, router: Router) -> Pipeline {
        Pipeline {
            socket,
            router: TowerToHyperService::new(router),
            run: Run::default(),
            begun: VecDeque::new(),
            waiting: VecDeque::new(),
            is_closing: false,
            has_unknown: false,
        }
    }

    /// The answer to the next request that hyper has read.
    pub(super) fn answer(&mut self, request: Request<Incoming>) -> Answer {
        if self.begun.is_empty() && self.waiting.is_empty() {
            self.waiting.extend(self.socket.next_run().into_iter().enumerate());
        }
        if self.begun.is_empty() && self.has_unknown {
            self.waiting.pop_front();
            return Box::pin(async move {
                let _ = super::body(Body::new(request.into_body())).await;
                Ok(Failure::after_unknown().into_response())
            });
        }
        if self.begun.is_empty() {
            self.begin();
        }
        let Some((place, answer)) = self.begun.pop_front() else {
            return Box::pin(self.router.call(request));
        };
        self.run.advance_to(place);
        if self.begun.is_empty() && self.waiting.is_empty() {
            // The run may have a copy of the store, which an idle connection must not keep.
            self.run = Run::default();
        }
        Box::pin(async move {
            // hyper may close a connection after a body that nobody has read. This one is in its buffer.
            let _ = request.into_body().collect().await;
            answer.await
        })
    }

    /// Takes each answer before it is sent.
    pub(super) fn finish(&mut self, mut answer: Response) -> Response {
        if !self.has_unknown && answer.status() != StatusCode::GATEWAY_TIMEOUT {
            return answer;
        }
        let is_in_run = !self.begun.is_empty() || !self.waiting.is_empty();
        match if is_in_run { Some(true) } else { self.socket.has_more() } {
            Some(true) => {
                self.has_unknown = true;
                self.run.note_unknown();
            }
            // The client waits for each answer, so it knows of this one before it goes on.
            Some(false) if !self.has_unknown => {}
            Some(false) | None => {
                answer.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
            }
        }
        answer
    }

    /// No further request begins before its turn. Returns whether the connection may end after the present answer.
    pub(super) fn close(&mut self) -> bool {
        self.is_closing = true;
        self.begun.is_empty()
    }

    /// Begins the request that is due, and each further one that follows a proposed change.
    fn begin(&mut self) {
        while let Some((place, mut request)) = self.waiting.pop_front() {
            if self.begun.is_empty() {
                self.run.advance_to(place);
            }
            let turn = self.run.turn(place);
            request.extensions_mut().insert(turn.clone());
            let mut answer: Answer = Box::pin(self.router.call(request));
            // hyper polls it again in its turn, with a real waker.
            if let Poll::Ready(ready) = answer.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                answer = Box::pin(std::future::ready(ready));
            }
            self.begun.push_back((place, answer));
            if self.is_closing || !turn.is_proposed() {
                return;
            }
        }
    }
}

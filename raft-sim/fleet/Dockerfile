# The simulator, for Kubernetes. From the root of the repository:
#
#     docker build -f raft-sim/fleet/Dockerfile -t raft-sim .
#
# This file is not run by the project's checks.

FROM rust:1.100-slim-trixie AS build
WORKDIR /source
COPY . .
RUN cargo build --profile lto --locked -p raft-sim

FROM debian:trixie-slim
COPY --from=build /source/target/lto/raft-sim /usr/local/bin/raft-sim
ENTRYPOINT ["raft-sim"]

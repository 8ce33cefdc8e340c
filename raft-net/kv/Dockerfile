# raft-kv and nothing else. From the root of the repository:
#
#     docker build -f raft-net/kv/Dockerfile -t raft-kv .
#
# Without a container engine, the same static binary. `ring`, which seals datagrams, is partly C and assembly, so it takes
# a C compiler for musl beside the one that is there:
#
#     apt-get install musl-tools          # on Debian and Ubuntu; it brings musl-gcc
#     rustup target add x86_64-unknown-linux-musl
#     cargo build --profile lto --locked -p raft-net --target x86_64-unknown-linux-musl
#
# This file is not run by the project's checks.

# Alpine's own target is musl, so what it builds is static; `ring` needs the C compiler.
FROM rust:1.100-alpine AS build
RUN apk add --no-cache gcc musl-dev
WORKDIR /source
COPY . .
RUN cargo build --profile lto --locked -p raft-net && cp target/lto/raft-kv /raft-kv

FROM scratch
COPY --from=build /raft-kv /raft-kv
VOLUME /data
ENTRYPOINT ["/raft-kv"]
CMD ["--help"]

# gameday with Git, Helm and Kustomize, which `import`, `audit` and `review` call. See docs/install.md.
#
# This file is not in the root, where `gameday import` would take it to build the images of the sample systems.

FROM rust:1.95-bookworm AS build
RUN apt-get update && apt-get install --yes --no-install-recommends python3
WORKDIR /source
COPY . .
RUN cargo install --locked --profile dist --features full --path . --root /image
RUN mkdir -p /image/share/doc/gameday \
    && cp LICENSE-* scenarios/data/*-NOTICE.txt reports/fonts/LICENSE-OFL.txt /image/share/doc/gameday \
    && python3 scripts/licences.py "$(rustc --print host-tuple)" > /image/share/doc/gameday/DEPENDENCIES.txt

# Debian 12 has neither tool. The tests use the same builds, which are statically linked.
FROM mambaorg/micromamba:2 AS tools
RUN micromamba create --yes --prefix /tmp/tools --override-channels --channel conda-forge \
    kubernetes-helm=4.2.0 kustomize=5.8.1

FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates git \
    && rm -rf /var/lib/apt/lists/*
COPY --from=tools /tmp/tools/bin/helm /tmp/tools/bin/kustomize /usr/local/bin/
COPY --from=build /image/ /usr/local/
# Any user can write here, so the container also runs as the owner of a mounted repository.
ENV HOME=/tmp
USER 65534:65534
WORKDIR /work
ENTRYPOINT ["gameday"]

# Builds a static binary into an image with no shell or libraries (docs/get-started/docker.md).
# deploy/image.sh creates the equivalent images for releases. Keep the two in sync.
FROM rust:1.100-alpine AS build
# OpenSSL's build needs Perl and the kernel headers, and librdkafka's needs CMake and a C++ compiler.
RUN apk add --no-cache cmake g++ gcc linux-headers make musl-dev perl \
 && mkdir -p /out/bin /out/var/lib/collector /out/var/lib/alloy/data \
 && install -d -m 1777 /out/home/nonroot \
 && ln -s /usr/bin/collector /out/bin/alloy
WORKDIR /src
COPY . .
# For the quick build, set both to `quick`.
ARG PROFILE=dist FEATURES=default
# The build context excludes .git, so pass: docker build --build-arg COMMIT=$(git rev-parse HEAD) --build-arg DATE=$(git log -1 --format=%cs) .
ARG COMMIT="" DATE=""
ENV COLLECTOR_BUILD_COMMIT=$COMMIT COLLECTOR_BUILD_DATE=$DATE
ARG TARGETARCH
RUN --mount=type=cache,target=/usr/local/cargo/registry,sharing=locked \
    --mount=type=cache,target=/src/target,id=collector-$TARGETARCH,sharing=locked \
    cargo build --locked --package collector --profile "$PROFILE" --no-default-features --features "$FEATURES" \
 && cp "target/$PROFILE/collector" /out/collector

FROM gcr.io/distroless/static-debian13:nonroot AS base
COPY --from=build /out/collector /usr/bin/collector
# Alloy's image has the same user ID, so volume ownership stays valid when switching images.
COPY --from=build --chown=473:473 /out/var/lib/ /var/lib/
# Without --storage.path, data is stored in the working directory, /home/nonroot, so every user can write to it.
COPY --from=build /out/home /home
EXPOSE 12345
ENTRYPOINT ["/usr/bin/collector"]

# `--target alloy` has the user, working directory and command of Alloy's image.
FROM base AS alloy
COPY --from=build /out/bin/ /bin/
USER 0:0
WORKDIR /
CMD ["run", "/etc/alloy/config.alloy", "--storage.path=/var/lib/alloy/data"]

FROM base
ARG RUN_AS=473:473
USER $RUN_AS
VOLUME /var/lib/collector
CMD ["run", "--server.http.listen-addr=0.0.0.0:12345", "--storage.path=/var/lib/collector", "/etc/collector/config.alloy"]

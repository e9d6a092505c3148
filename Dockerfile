# Builds a static binary into an image with no shell or libraries, which runs as an unprivileged user.
# deploy/image.sh creates the equivalent image for releases. Keep the two in sync.
FROM rust:1.95-alpine AS build
# OpenSSL's build needs Perl and the kernel headers, and librdkafka's needs CMake and a C++ compiler.
RUN apk add --no-cache cmake g++ gcc linux-headers make musl-dev perl
WORKDIR /src
COPY . .
# The build context excludes .git, so pass: docker build --build-arg COMMIT=$(git rev-parse HEAD) --build-arg DATE=$(git log -1 --format=%cs) .
ARG COMMIT="" DATE=""
ENV COLLECTOR_BUILD_COMMIT=$COMMIT COLLECTOR_BUILD_DATE=$DATE
RUN cargo build --profile dist --locked --package collector \
 && mkdir -p /out/var/lib/collector && install -d -m 1777 /out/home/nonroot && cp target/dist/collector /out/collector

FROM gcr.io/distroless/static-debian12:nonroot
COPY --from=build /out/collector /usr/bin/collector
# Alloy's image uses the same user ID, so volume ownership stays valid when switching images.
COPY --from=build --chown=473:473 /out/var/lib/collector /var/lib/collector
# Without --storage.path, data is stored in the working directory, /home/nonroot, so every user can write to it.
COPY --from=build /out/home /home
# Alloy's image runs as root. To replace it in a Compose file that mounts the Docker socket, pass --build-arg RUN_AS=0:0.
ARG RUN_AS=473:473
USER $RUN_AS
VOLUME /var/lib/collector
EXPOSE 12345
ENTRYPOINT ["/usr/bin/collector"]
CMD ["run", "--server.http.listen-addr=0.0.0.0:12345", "--storage.path=/var/lib/collector", "/etc/collector/config.alloy"]

# From the repository's root: docker build -t waybill -f tools/packaging/container/Dockerfile .
FROM debian:12-slim AS build
WORKDIR /src
COPY tools/setup tools/setup
RUN tools/setup build && apt-get install -y --no-install-recommends busybox ca-certificates curl tzdata
COPY . .
RUN cmake -G Ninja -B build -DCMAKE_BUILD_TYPE=Release -DWAYBILL_BUILD_TESTS=OFF \
 && cmake --build build --parallel "$(nproc)" \
 && tools/packaging/container/make-root build /image

# tests/project/package/container_test.sh reads these lines, and runs the same files by them.
FROM scratch
COPY --from=build /image/ /
ENV PATH=/usr/local/bin:/usr/bin WAYBILL_LISTEN=0.0.0.0:8080
USER 65534:65534
WORKDIR /var/lib/waybill
VOLUME /var/lib/waybill
EXPOSE 8080
HEALTHCHECK --interval=10s --timeout=10s --start-period=1m CMD ["waybill-health"]
ENTRYPOINT ["waybill"]
CMD ["relay"]

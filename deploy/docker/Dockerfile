# An image that contains only a statically linked `gossip`, taken from the build context.
# `scripts/image` builds both. See docs/deployment.md.

# A scratch image has no mkdir, so this stage supplies an empty directory.
FROM scratch AS empty
WORKDIR /empty

FROM scratch
# A new volume that is mounted here inherits this owner.
COPY --from=empty --chown=65532:65532 /empty /keys
COPY gossip /gossip
ENV PATH=/
USER 65532:65532
EXPOSE 7000/udp
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["/gossip", "check-node"]
ENTRYPOINT ["/gossip"]
CMD ["run-node"]

# An image that contains only the program. `scripts/image` builds it from a context with a
# statically linked `gossip` and an empty directory `empty`. See docs/deployment.md.
FROM scratch
# A new volume that is mounted at one of these inherits its owner.
COPY --chown=65532:65532 empty /keys
COPY --chown=65532:65532 empty /data
COPY gossip /gossip
ENV PATH=/
USER 65532:65532
EXPOSE 7000/udp
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["/gossip", "check-node"]
ENTRYPOINT ["/gossip"]
CMD ["run-node"]

# An image without an operating system. `scripts/image` builds it from a context with two
# directories: `empty`, and `root` with `gossip`, any shared libraries that it needs, their
# notices in `licenses`, and `var/tmp` for the spool of slow followers. See docs/operate/deployment.md.
FROM scratch
# A new volume that is mounted at one of these inherits its owner.
COPY --chown=65532:65532 empty /keys
COPY --chown=65532:65532 empty /data
COPY root /
ENV PATH=/
# The engine logs stdout even if it is a terminal, and events have the texts of messages.
ENV GOSSIP_EVENTS=off
USER 65532:65532
EXPOSE 7000/udp
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s CMD ["/gossip", "check-node"]
ENTRYPOINT ["/gossip"]
CMD ["run-node"]

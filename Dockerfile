# Muster's programs on a base of your choice. "make image" builds the programs, and then this file.
# See docs/admin/quick-start.md.
ARG BASE=debian:stable-slim
FROM ${BASE}
USER root

# A base that has these packages needs no network. The SSH host keys that installation generates are removed in the
# same layer, because all users of the image would share them.
RUN set -eu; \
    missing=; \
    command -v bash >/dev/null || missing="$missing bash"; \
    command -v curl >/dev/null || missing="$missing curl"; \
    [ -x /usr/sbin/sshd ] || missing="$missing openssh-server"; \
    [ -e /usr/share/zoneinfo/UTC ] || missing="$missing tzdata"; \
    [ -s /etc/ssl/certs/ca-certificates.crt ] || [ -s /etc/pki/tls/certs/ca-bundle.crt ] || missing="$missing ca-certificates"; \
    if [ -z "$missing" ]; then \
        :; \
    elif command -v apt-get >/dev/null; then \
        apt-get update; \
        DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends $missing; \
        rm -rf /var/lib/apt/lists/*; \
    elif command -v dnf >/dev/null; then \
        dnf install -y --setopt=install_weak_deps=False $missing; \
        dnf clean all; \
    else \
        echo "the base has neither apt-get nor dnf; add these packages to it:$missing" >&2; \
        exit 1; \
    fi; \
    rm -f /etc/ssh/ssh_host_*

# The accounts are those of packaging/systemd/muster.sysusers. The link lets commands find a development cluster that
# was started without root; an agent of a real cluster replaces it. Any user can take its target, so an entry point that
# starts sshd must remove it first.
RUN set -eu; \
    id muster >/dev/null 2>&1 || useradd --system --user-group --home-dir /var/lib/muster --shell /usr/sbin/nologin muster; \
    id muster-policy >/dev/null 2>&1 || useradd --system --user-group --home-dir / --shell /usr/sbin/nologin muster-policy; \
    install -d -m 755 /run/muster; \
    ln -sfn /var/tmp/muster/agent.sock /run/muster/agent.sock; \
    install -d -m 1777 /work

# What "make image-files" creates: the programs, their manual pages and their licenses.
ARG FILES=dist/image
COPY ${FILES}/ /usr/local/

ARG VERSION
ARG REVISION
LABEL org.opencontainers.image.title="Muster" \
      org.opencontainers.image.description="Slurm-compatible workload manager" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.revision="${REVISION}"

ENV MUSTER_DEV_DIR=/var/tmp/muster
WORKDIR /work
EXPOSE 8080
HEALTHCHECK --interval=5s --timeout=15s --start-period=30s CMD ["muster", "dev", "wait", "--timeout", "10s"]
ENTRYPOINT ["muster", "dev", "run", "--edit-hosts", "--web", ":8080"]
CMD []

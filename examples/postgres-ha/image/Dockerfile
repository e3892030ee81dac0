FROM debian:trixie-slim

ARG PACKAGES="patroni python3-etcd postgresql-17 etcd-server etcd-client haproxy curl"
# In Patroni 3.0.2, a primary that returns can take the leader key back, which loses commits.
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends $PACKAGES \
 && dpkg --compare-versions "$(dpkg-query --show --showformat '${Version}' patroni)" ge 4.0.7 \
 && rm -rf /var/lib/apt/lists/* /var/lib/postgresql/17 \
 && useradd --uid 5432 --home-dir /tmp member \
 && install --directory --owner member /data

# Debian's etcd puts an error's text in "message", where Patroni 4.0.7 does not look. It would never log in.
RUN sed --in-place "s/error = str(data_error)/error = str(data_error or data.get('message'))/" \
    /usr/lib/python3/dist-packages/patroni/dcs/etcd3.py

COPY start-etcd switch-over with-secrets /usr/local/bin/
ENV PATH=/usr/lib/postgresql/17/bin:/usr/local/bin:/usr/sbin:/usr/bin LANG=C.UTF-8 PGHOST=/tmp PGUSER=postgres
# A fixed id, since those of packages can differ between builds.
USER member

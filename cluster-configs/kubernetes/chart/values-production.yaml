# Values for production, on top of the defaults. They need Kubernetes nodes in at least three zones.
# See docs/operations/kubernetes.md, which also covers TLS for clients, backups and monitoring.

upgrade:
  hold: true

zoneSpread: required
zoneLabel: topology.kubernetes.io/zone

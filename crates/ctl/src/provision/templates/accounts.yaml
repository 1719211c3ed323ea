# The accounts of the REST API, in addition to admin-token. For example:
#
#   - name: dashboards
#     role: reader
#     tokens: ["sha256:..."]
#
# After a change, run `dmqctl provision` and `./deploy.sh copy`.
accounts:

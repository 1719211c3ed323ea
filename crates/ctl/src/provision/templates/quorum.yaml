# Your settings for all nodes, which override the generated ones. A key without a value turns a
# generated setting off. See docs/reference/configuration.md for the keys.
#
# After a change, run `dmqctl provision` and `./deploy.sh restart-nodes`.

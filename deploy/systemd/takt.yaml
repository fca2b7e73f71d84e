# By default, Takt listens on localhost without authentication. To accept other machines, see access.md.
# configuration.md lists every field. Both files are in /usr/share/doc/takt/docs. After a change, run:
#   takt check-config --config /etc/takt/takt.yaml && systemctl restart takt
data_dir: /var/lib/takt

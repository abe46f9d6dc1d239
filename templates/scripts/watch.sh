# The questions of `kfs cluster watch` to a machine. It cannot wait for the upload of the machine tool.

# Prints 200 if this member of etcd has a leader and serves reads.
read_etcd_health() {
    "$PYTHON" -I -S -c '
import http.client
connection = http.client.HTTPConnection("127.0.0.1", 2381)
connection.request("GET", "/health")
print(connection.getresponse().status)'
}

# Prints a file or a link below each of these directories, if it has any.
find_data() {
    for directory; do
        [ ! -e "$directory" ] || find "$directory/" ! -type d -print -quit || return
    done
}

# The client of the server in workloads.py. bash starts far quicker than Python.
while read -r request; do
    result='{"refused": "no connection"}'
    { echo "$request" >&3 && read -r -t 0.4 -u 3 result || result='{"unknown": "no answer"}'; } 3<> "/dev/tcp/$1/7000"
    echo "$result"
done

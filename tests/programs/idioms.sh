# The commands of a crash test of idioms.c: `sh idioms.sh run|check PROGRAM IDIOM`.
request() {
    echo "{\"src\":\"c1\",\"dest\":\"n1\",\"body\":{\"type\":\"$1\",\"msg_id\":1}}"
}

# Prints the number in the id of the last reply, or 0.
last_id() {
    last='-0"'
    while read -r reply; do last=$reply; done
    last=${last##*-}
    echo "${last%%\"*}"
}

if [ "$1" = run ]; then
    for type in init generate generate generate; do request $type; done | "$2" "$3"
else
    before=$(last_id)
    after=$(for type in init generate; do request $type; done | "$2" "$3" | last_id)
    [ "$after" -gt "$before" ] || { echo "the next id is $after, but $before was given out"; exit 1; }
fi

# The commands of a crash test of idioms.c: `sh idioms.sh run|check PROGRAM IDIOM`. A check runs thousands of times, so it starts
# as few processes as it can.
init='{"src":"c1","dest":"n1","body":{"type":"init","msg_id":1}}'
generate='{"src":"c1","dest":"n1","body":{"type":"generate","msg_id":2}}'

[ "$1" = check ] || exec "$2" "$3" << END
$init
$generate
$generate
$generate
END

# A reply ends with its id, as in `"id":"n1-7"}}`.
before=0
while read -r reply; do before=${reply##*-}; done
replies=$(exec "$2" "$3" << END
$init
$generate
END
) || exit
before=${before%%\"*} after=${replies##*-} after=${after%%\"*}
[ "$after" -gt "$before" ] || { echo "the next id is $after, but $before was given out"; exit 1; }

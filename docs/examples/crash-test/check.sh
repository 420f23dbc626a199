saved=0 count=0
while read -r _ number; do saved=$number; done
[ ! -e count ] || read -r count < count || { echo "the count is gone"; exit 1; }
[ "$count" -ge "$saved" ] || { echo "$saved was saved, but the count is $count"; exit 1; }

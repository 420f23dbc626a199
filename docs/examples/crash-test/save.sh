for count in 1 2 3; do
    echo $count > count.new
    mv count.new count
    sync .
    echo "saved $count"
done

// Generates unique ids: each id is synced before it is returned.
//
// `ids no-sync` omits the sync, so an id may repeat after a power failure.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
)

type message struct {
	Src  string         `json:"src"`
	Dest string         `json:"dest"`
	Body map[string]any `json:"body"`
}

func main() {
	syncs := len(os.Args) < 2 || os.Args[1] != "no-sync"
	content, _ := os.ReadFile("given")
	last := 0
	// A power failure may replace parts of unsynced data by zeros.
	for _, word := range strings.Fields(strings.ReplaceAll(string(content), "\x00", " ")) {
		if number, _ := strconv.Atoi(word); number > last {
			last = number
		}
	}
	file, err := os.OpenFile("given", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		panic(err)
	}

	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		var question message
		if err := json.Unmarshal(lines.Bytes(), &question); err != nil {
			panic(err)
		}
		kind := question.Body["type"].(string)
		answer := map[string]any{"type": kind + "_ok", "in_reply_to": question.Body["msg_id"]}
		switch kind {
		case "init":
			folder, _ := os.Open(".") // makes the file's name durable
			folder.Sync()
		case "generate":
			last++
			fmt.Fprintln(file, last)
			if syncs {
				file.Sync()
			}
			answer["id"] = fmt.Sprintf("%s-%d", question.Dest, last)
		}
		line, _ := json.Marshal(message{question.Dest, question.Src, answer})
		fmt.Println(string(line))
	}
}

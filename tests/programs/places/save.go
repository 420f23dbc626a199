// Writes a file through a buffer, and syncs it.
package main

import (
	"bufio"
	"os"
)

func save() {
	file, _ := os.Create("file")
	buffer := bufio.NewWriter(file)
	buffer.WriteString("text")
	buffer.Flush()
	file.Sync()
}

func main() { save() }

// Requests a URL in a loop, and prints each result as JSON. Usage: caller URL
package main

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"time"
)

func get(url string) map[string]string {
	response, err := http.Get(url)
	if err != nil {
		return map[string]string{"error": err.Error()}
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return map[string]string{"error": response.Status + ": " + string(body)}
	}
	return map[string]string{"from": string(body)}
}

func main() {
	for {
		json.NewEncoder(os.Stdout).Encode(get(os.Args[1]))
		time.Sleep(20 * time.Millisecond)
	}
}

// A WebSocket echo server ("serve PORT") and its client ("dial HOST"), with gorilla's defaults.
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"

	"github.com/gorilla/websocket"
)

func echo(w http.ResponseWriter, r *http.Request) {
	if !websocket.IsWebSocketUpgrade(r) {
		return
	}
	// The default upgrader requires Origin to match Host.
	if conn, err := (&websocket.Upgrader{}).Upgrade(w, r, nil); err == nil {
		kind, message, _ := conn.ReadMessage()
		conn.WriteMessage(kind, message)
		conn.Close()
	}
}

func main() {
	if os.Args[1] == "serve" {
		log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Args[2], http.HandlerFunc(echo)))
	}
	origin := http.Header{"Origin": {"http://" + os.Args[2]}}
	conn, _, err := websocket.DefaultDialer.Dial("ws://"+os.Args[2], origin)
	if err != nil {
		log.Fatal(err)
	}
	conn.WriteMessage(websocket.BinaryMessage, make([]byte, 1000000))
	_, message, _ := conn.ReadMessage()
	fmt.Println(len(message))
}

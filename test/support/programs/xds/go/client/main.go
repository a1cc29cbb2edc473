// Command client calls a gRPC target in a loop until it is killed. It prints one line per call: the
// response, which is the ID of the instance, or "failed" and the status. All calls have the same
// hash key. The Python, Java and Node.js clients do the same.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	_ "google.golang.org/grpc/xds"
)

// rawCodec passes messages through as bytes, so that the test needs no generated code.
type rawCodec struct{}

func (rawCodec) Name() string                        { return "proto" }
func (rawCodec) Marshal(message any) ([]byte, error) { return message.([]byte), nil }
func (rawCodec) Unmarshal(data []byte, message any) error {
	*message.(*string) = string(data)
	return nil
}

func call(conn *grpc.ClientConn) string {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	ctx = metadata.AppendToOutgoingContext(ctx, "rollcall-key", "user-1")
	var id string
	err := conn.Invoke(ctx, "/test.Backend/GetId", []byte{}, &id, grpc.ForceCodec(rawCodec{}))
	if err != nil {
		return fmt.Sprintf("failed %q", err.Error())
	}
	return id
}

func main() {
	conn, err := grpc.NewClient(os.Args[1], grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		log.Fatal(err)
	}
	for {
		fmt.Println(call(conn))
		time.Sleep(5 * time.Millisecond)
	}
}

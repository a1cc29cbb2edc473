// Test client for HashiCorp's own Consul library. `follow ADDRESS SERVICE` prints the ports of all
// passing instances on every change. `serve ADDRESS SERVICE ID PORT` registers an instance with a 3
// s TTL check until it receives SIGTERM.
package main

import (
	"fmt"
	"os"
	"os/signal"
	"sort"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/consul/api"
	"github.com/hashicorp/consul/api/watch"
)

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func follow(address, service string) {
	plan, err := watch.Parse(map[string]any{"type": "service", "service": service, "passingonly": true})
	must(err)
	plan.Handler = func(_ uint64, found any) {
		ports := []string{}
		for _, entry := range found.([]*api.ServiceEntry) {
			ports = append(ports, strconv.Itoa(entry.Service.Port))
		}
		sort.Strings(ports)
		fmt.Println("ports " + strings.Join(ports, ","))
	}
	must(plan.Run(address))
}

func serve(address, service, id string, port int) {
	client, err := api.NewClient(&api.Config{Address: address})
	must(err)
	agent := client.Agent()
	check := &api.AgentServiceCheck{TTL: "3s", Status: "passing"}
	must(agent.ServiceRegister(&api.AgentServiceRegistration{
		ID: id, Name: service, Address: "127.0.0.1", Port: port, Tags: []string{"by=go"}, Check: check,
	}))
	fmt.Println("registered")
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	for {
		select {
		case <-signals:
			must(agent.ServiceDeregister(id))
			return
		case <-time.After(time.Second):
			if err := agent.UpdateTTL("service:"+id, "", "pass"); err != nil {
				fmt.Fprintln(os.Stderr, err)
			}
		}
	}
}

func main() {
	if os.Args[1] == "follow" {
		follow(os.Args[2], os.Args[3])
		return
	}
	port, err := strconv.Atoi(os.Args[5])
	must(err)
	serve(os.Args[2], os.Args[3], os.Args[4], port)
}

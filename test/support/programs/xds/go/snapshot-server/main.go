// Command snapshot-server serves one service over ADS from go-control-plane's snapshot cache, as a
// peer for the benchmarks. It prints its address. Each line of its input names the service and the
// IDs of its instances, and replaces the snapshot. All nodes share one snapshot, and only the
// version of the endpoints changes, which is the cheapest way to use this cache.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"strconv"
	"strings"

	cluster "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpoint "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/envoyproxy/go-control-plane/pkg/cache/types"
	"github.com/envoyproxy/go-control-plane/pkg/cache/v3"
	"github.com/envoyproxy/go-control-plane/pkg/server/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const nodeGroup = "all"

type constantHash struct{}

func (constantHash) ID(*core.Node) string { return nodeGroup }

// newLocality returns the locality of one instance, in the form that Rollcall sends.
func newLocality(id string, port uint32) *endpoint.LocalityLbEndpoints {
	address := &core.Address{Address: &core.Address_SocketAddress{SocketAddress: &core.SocketAddress{
		Address:       "127.0.0.1",
		PortSpecifier: &core.SocketAddress_PortValue{PortValue: port},
	}}}
	return &endpoint.LocalityLbEndpoints{
		Locality:            &core.Locality{SubZone: id},
		LoadBalancingWeight: wrapperspb.UInt32(100),
		LbEndpoints: []*endpoint.LbEndpoint{{
			HostIdentifier:      &endpoint.LbEndpoint_Endpoint{Endpoint: &endpoint.Endpoint{Address: address}},
			HealthStatus:        core.HealthStatus_HEALTHY,
			LoadBalancingWeight: wrapperspb.UInt32(1),
		}},
	}
}

func newSnapshot(service string, version int, ids []string) *cache.Snapshot {
	assignment := &endpoint.ClusterLoadAssignment{ClusterName: service}
	for i, id := range ids {
		assignment.Endpoints = append(assignment.Endpoints, newLocality(id, uint32(8000+i)))
	}
	snapshot := &cache.Snapshot{}
	set := func(kind types.ResponseType, version int, resource types.Resource) {
		snapshot.Resources[kind] = cache.NewResources(strconv.Itoa(version), []types.Resource{resource})
	}
	set(types.Listener, 1, &listener.Listener{Name: service})
	set(types.Cluster, 1, &cluster.Cluster{Name: service})
	set(types.Endpoint, version, assignment)
	return snapshot
}

func main() {
	ctx := context.Background()
	snapshots := cache.NewSnapshotCache(true, constantHash{}, nil)
	grpcServer := grpc.NewServer()
	discovery.RegisterAggregatedDiscoveryServiceServer(grpcServer, server.NewServer(ctx, snapshots, nil))
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	go func() { log.Fatal(grpcServer.Serve(socket)) }()
	fmt.Println(socket.Addr())

	lines := bufio.NewScanner(os.Stdin)
	for version := 1; lines.Scan(); version++ {
		words := strings.Fields(lines.Text())
		snapshot := newSnapshot(words[0], version, words[1:])
		if err := snapshots.SetSnapshot(ctx, nodeGroup, snapshot); err != nil {
			log.Fatal(err)
		}
	}
}

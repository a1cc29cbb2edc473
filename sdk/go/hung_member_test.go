//go:build unix

package rollcall_test

import (
	"context"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	rollcall "rollcall.invalid/rollcall.git/sdk/go"
	"rollcall.invalid/rollcall.git/sdk/go/rollcalltest"
	pb "rollcall.invalid/rollcall.git/sdk/go/rollcallv1"
)

// etcd-io/etcd#10811, #6127; hashicorp/consul#4935.
func TestLeasesEndWhileTheMemberHangs(t *testing.T) {
	t.Parallel()
	cluster := rollcalltest.Start(t)
	client, ctx := cluster.Connect(t), patient(t)
	starts, stops := make(chan uint64, 10), make(chan error, 10)
	group := must(client.Share(ctx, "/group", []string{"a"}, func(ctx context.Context, key rollcall.OwnedKey) error {
		starts <- key.FencingToken
		<-ctx.Done()
		stops <- context.Cause(ctx)
		return nil
	}, &rollcall.GroupOptions{LeaseTimeout: 2 * time.Second}))
	defer group.Close()
	firstToken := <-starts
	held := must(client.Lock(ctx, "/lock", &rollcall.LockOptions{LeaseTimeout: 2 * time.Second}))
	lost := held.Context().Done()

	resume := pauseMember(t, cluster)
	_, err := client.Put(withTimeout(t, time.Second), "/unknown", nil)
	expectEqual(t, expectError(t, err, rollcall.ErrTimeout).OutcomeUnknown, true)
	<-lost
	expectError(t, context.Cause(held.Context()), rollcall.ErrSessionExpired)
	expectError(t, <-stops, rollcall.ErrSessionExpired)
	resume()

	// The lost lock was never released, and must pass on all the same.
	must(client.Lock(ctx, "/lock", nil)).Release()
	expectEqual(t, <-starts > firstToken, true)
	held.Release()
}

func TestAHungMemberIsDetectedWhileTheClientKeepsSending(t *testing.T) {
	t.Parallel()
	cluster := rollcalltest.Start(t)
	client := cluster.Connect(t)
	value := must(client.Value(patient(t), "/flag"))
	resume := pauseMember(t, cluster)
	eventually(t, func() bool {
		for range 4 {
			client.Get(withTimeout(t, time.Millisecond), "/"+strings.Repeat("a", 30))
		}
		return value.Stale()
	})
	resume()
	eventually(t, func() bool { return !value.Stale() })
}

// pauseMember stops the member's process until resume is called or the test ends.
func pauseMember(t *testing.T, cluster *rollcalltest.Cluster) (resume func()) {
	conn := must(grpc.NewClient(cluster.Endpoint, grpc.WithTransportCredentials(insecure.NewCredentials())))
	defer conn.Close()
	pid := int(must(pb.NewClusterClient(conn).Members(t.Context(), &pb.MembersRequest{})).Members[0].Pid)
	expectEqual(t, pid > 1, true)
	syscall.Kill(pid, syscall.SIGSTOP)
	resume = func() { syscall.Kill(pid, syscall.SIGCONT) }
	t.Cleanup(resume)
	return resume
}

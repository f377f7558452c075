package main

import (
	"context"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// useNaming registers the nodes as a service, and calls the service by its name.
func (w *work) useNaming(nodes []string) {
	service := w.name + "-service" // gRPC sends the name as the host, in which servers accept no slash.
	manager, err := endpoints.NewManager(w.client, service)
	check(err == nil, "naming: %v", err)
	for place, node := range nodes {
		w.untilDone("register", func(ctx context.Context) error {
			return manager.AddEndpoint(ctx, fmt.Sprintf("%s/%d", service, place), endpoints.Endpoint{Addr: node})
		})
	}
	w.untilDone("list", func(ctx context.Context) error {
		listed, err := manager.List(ctx)
		if err == nil && len(listed) < len(nodes) { // It is a serializable read, which may be stale.
			err = fmt.Errorf("%d of %d endpoints are listed", len(listed), len(nodes))
		}
		return err
	})
	builder, err := resolver.NewBuilder(w.client)
	check(err == nil, "naming: %v", err)
	connection, err := grpc.NewClient("etcd:///"+service, grpc.WithResolvers(builder),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	check(err == nil, "naming: %v", err)
	defer connection.Close()
	w.untilDone("call by name", func(ctx context.Context) error {
		_, err := pb.NewMaintenanceClient(connection).Status(ctx, &pb.StatusRequest{})
		return err
	})
}

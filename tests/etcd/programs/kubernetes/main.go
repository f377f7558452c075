// Kubernetes' API server for custom resources, with clients that do what controllers do. The arguments are etcd's URLs.
//
// Each round creates objects, lists them in pages, follows them by a watch, updates them and deletes them. It logs
// `round N passed`. The program ends only if a check fails.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"time"

	apiextensions "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apiextensions-apiserver/pkg/client/clientset/clientset"
	server "k8s.io/apiextensions-apiserver/pkg/cmd/server/testing"
	"k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/dynamicinformer"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
)

const (
	objects = 50
	page    = 20
	// Workers that update one object at the same time, each a field of its own.
	workers = 4
	updates = 5
	// Ends a check whose result never comes.
	checkTimeout = 2 * time.Minute
)

var (
	widgets = schema.GroupVersionResource{Group: "synod.test", Version: "v1", Resource: "widgets"}
	ctx     = context.Background()
)

func main() {
	config := start(os.Args[1:])
	define(config)
	client := dynamic.NewForConfigOrDie(config)
	factory := dynamicinformer.NewDynamicSharedInformerFactory(client, 0)
	watched := factory.ForResource(widgets).Informer().GetStore()
	factory.Start(ctx.Done())
	for round := 1; ; round++ {
		use(client.Resource(widgets), watched, fmt.Sprintf("round-%d", round))
		log.Printf("round %d passed", round)
	}
}

// start starts the API server as its own integration tests do.
func start(etcd []string) *rest.Config {
	// Stands in for the main API server, which would check users and have namespaces.
	absent := httptest.NewServer(http.NotFoundHandler())
	kubeconfig, err := os.CreateTemp("", "kubeconfig")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Fprintf(kubeconfig, `{"apiVersion": "v1", "kind": "Config", "current-context": "absent",
		"clusters": [{"name": "absent", "cluster": {"server": %q}}],
		"contexts": [{"name": "absent", "context": {"cluster": "absent"}}]}`, absent.URL)
	kubeconfig.Close()
	started := server.StartTestServerOrDie(logger{}, nil, []string{
		"--etcd-servers=" + strings.Join(etcd, ","),
		// The default is 5 minutes, longer than this program runs.
		"--etcd-compaction-interval=10s",
		"--authentication-skip-lookup",
		"--authentication-kubeconfig=" + kubeconfig.Name(),
		"--authorization-kubeconfig=" + kubeconfig.Name(),
		"--kubeconfig=" + kubeconfig.Name(),
		"--enable-priority-and-fairness=false",
		"--disable-admission-plugins=NamespaceLifecycle,MutatingAdmissionWebhook,ValidatingAdmissionWebhook," +
			"ValidatingAdmissionPolicy,MutatingAdmissionPolicy",
	}, nil)
	config := rest.CopyConfig(started.ClientConfig)
	config.QPS = -1 // unlimited
	return config
}

// define creates the type of the objects.
func define(config *rest.Config) {
	anything := true
	definition := &apiextensions.CustomResourceDefinition{
		ObjectMeta: meta.ObjectMeta{Name: widgets.GroupResource().String()},
		Spec: apiextensions.CustomResourceDefinitionSpec{
			Group: widgets.Group,
			Scope: apiextensions.ClusterScoped,
			Names: apiextensions.CustomResourceDefinitionNames{
				Plural: widgets.Resource, Singular: "widget", Kind: "Widget", ListKind: "WidgetList"},
			Versions: []apiextensions.CustomResourceDefinitionVersion{{
				Name: widgets.Version, Served: true, Storage: true,
				Schema: &apiextensions.CustomResourceValidation{OpenAPIV3Schema: &apiextensions.JSONSchemaProps{
					Type: "object", XPreserveUnknownFields: &anything}},
			}},
		},
	}
	definitions := clientset.NewForConfigOrDie(config).ApiextensionsV1().CustomResourceDefinitions()
	again("define the resource", func() error {
		_, err := definitions.Create(ctx, definition, meta.CreateOptions{})
		return unless(errors.IsAlreadyExists, err)
	})
}

func use(client dynamic.ResourceInterface, watched cache.Store, prefix string) {
	names := sets.New[string]()
	for number := range objects {
		name := fmt.Sprintf("%s-%d", prefix, number)
		names.Insert(name)
		create(client, name)
	}
	again("list all objects in pages", func() error {
		listed, err := list(client)
		if err == nil && !listed.Equal(names) {
			log.Fatalf("the pages have %v instead of %v", sets.List(listed), sets.List(names))
		}
		return err
	})
	again("watch all objects", func() error { return expect(watched, names) })

	refuseStale(client, prefix+"-0")
	updateTogether(client, prefix+"-1")

	for name := range names {
		again("delete "+name, func() error {
			return unless(errors.IsNotFound, client.Delete(ctx, name, meta.DeleteOptions{}))
		})
	}
	again("watch the deletions", func() error { return expect(watched, nil) })
}

func create(client dynamic.ResourceInterface, name string) {
	object := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": widgets.GroupVersion().String(), "kind": "Widget", "metadata": map[string]any{"name": name}}}
	again("create "+name, func() error {
		_, err := client.Create(ctx, object, meta.CreateOptions{})
		return unless(errors.IsAlreadyExists, err)
	})
}

func list(client dynamic.ResourceInterface) (sets.Set[string], error) {
	names := sets.New[string]()
	options := meta.ListOptions{Limit: page}
	for {
		found, err := client.List(ctx, options)
		if err != nil {
			return nil, err
		}
		for _, object := range found.Items {
			names.Insert(object.GetName())
		}
		if options.Continue = found.GetContinue(); options.Continue == "" {
			return names, nil
		}
	}
}

// expect compares what a watch has brought with what exists.
func expect(watched cache.Store, names sets.Set[string]) error {
	if found := sets.New(watched.ListKeys()...); !found.Equal(names) {
		return fmt.Errorf("the watch has brought %v instead of %v", sets.List(found), sets.List(names))
	}
	return nil
}

// refuseStale updates an object twice from the same state: the second update must be refused.
func refuseStale(client dynamic.ResourceInterface, name string) {
	var stale *unstructured.Unstructured
	again("read and update "+name, func() (err error) {
		if stale, err = client.Get(ctx, name, meta.GetOptions{}); err != nil {
			return err
		}
		return set(client, stale.DeepCopy(), "update", 1)
	})
	again("refuse an update of an old state", func() error {
		err := set(client, stale.DeepCopy(), "update", 2)
		if err == nil {
			log.Fatal("an update of an old state was accepted")
		}
		return unless(errors.IsConflict, err)
	})
}

// updateTogether has workers update fields of the same object. A lost update would bring back another's old value.
func updateTogether(client dynamic.ResourceInterface, name string) {
	var running sync.WaitGroup
	for worker := range workers {
		running.Go(func() {
			for value := range updates {
				again("update "+name, func() error {
					object, err := client.Get(ctx, name, meta.GetOptions{})
					if err != nil {
						return err
					}
					return set(client, object, fmt.Sprintf("worker%d", worker), int64(value+1))
				})
			}
		})
	}
	running.Wait()
	again("read "+name, func() error {
		object, err := client.Get(ctx, name, meta.GetOptions{})
		if err != nil {
			return err
		}
		for worker := range workers {
			if value, _, _ := unstructured.NestedInt64(object.Object, fmt.Sprintf("worker%d", worker)); value != updates {
				log.Fatalf("an update was lost: %v", object.Object)
			}
		}
		return nil
	})
}

func set(client dynamic.ResourceInterface, object *unstructured.Unstructured, field string, value int64) error {
	object.Object[field] = value
	_, err := client.Update(ctx, object, meta.UpdateOptions{})
	return err
}

// again repeats what a lost leader or another's update has interrupted.
func again(what string, attempt func() error) {
	deadline := time.Now().Add(checkTimeout)
	for err := attempt(); err != nil; err = attempt() {
		if time.Now().After(deadline) {
			log.Fatalf("%s: %v", what, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// unless returns the error, unless it is of a kind that is expected.
func unless(expected func(error) bool, err error) error {
	if expected(err) {
		return nil
	}
	return err
}

type logger struct{}

func (logger) Logf(format string, arguments ...any)   { log.Printf(format, arguments...) }
func (logger) Errorf(format string, arguments ...any) { log.Printf(format, arguments...) }
func (logger) Fatalf(format string, arguments ...any) { log.Fatalf(format, arguments...) }

// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package runner

import (
	"context"

	eventsv1 "k8s.io/client-go/kubernetes/typed/events/v1"
	"k8s.io/client-go/tools/events"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/cilium/networkdriver/pkg/k8s/clusterevents"
)

// withClusterEvents returns a view of mgr whose recorders use [clusterevents.Sink].
func withClusterEvents(ctx context.Context, mgr manager.Manager) (_ manager.Manager, stop func(), _ error) {
	api, err := eventsv1.NewForConfigAndClient(mgr.GetConfig(), mgr.GetHTTPClient())
	if err != nil {
		return nil, nil, err
	}
	broadcaster := events.NewBroadcaster(clusterevents.Sink{Next: &events.EventSinkImpl{Interface: api}})
	return newRecording(mgr, mgr.GetEventRecorder, broadcaster), broadcaster.Shutdown, broadcaster.StartRecordingToSinkWithContext(ctx)
}

// recording has the recorder's type as a parameter, because that differs between the releases of controller-runtime
// that Cilium uses.
type recording[Recorder any] struct {
	manager.Manager
	broadcaster events.EventBroadcaster
}

func newRecording[R any](mgr manager.Manager, _ func(string) R, broadcaster events.EventBroadcaster) recording[R] {
	return recording[R]{mgr, broadcaster}
}

func (r recording[Recorder]) GetEventRecorder(name string) Recorder {
	return r.broadcaster.NewRecorder(r.GetScheme(), name).(Recorder)
}

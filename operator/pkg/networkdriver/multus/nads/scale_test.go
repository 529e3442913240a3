// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package nads

import (
	"fmt"
	"strings"
	"testing"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/pkg/k8s/pods/multus"
	"github.com/cilium/networkdriver/pkg/multus/convert"
)

// BenchmarkFirstPass times the conversion and the plan of the first pass after one tenant has created NADs, for which
// all other tenants wait. The ratio compares 1,000 NADs with 100, and is 10 if the time grows as their number does.
func BenchmarkFirstPass(b *testing.B) {
	tenants := map[string]*tenant{"blue": {classes: []resourceapi.DeviceClass{{ObjectMeta: metav1.ObjectMeta{
		Annotations: map[string]string{multus.ClassDeviceAnnotation: "macvlan eth1 bridge", multus.ClassPoolsAnnotation: "p"},
	}}}}}
	var unknown strings.Builder
	for i := range 6000 {
		fmt.Fprintf(&unknown, `,"k%d":1`, i)
	}
	for name, more := range map[string]string{"plain": "", "unknown keys": unknown.String()} {
		b.Run(name, func(b *testing.B) {
			var objects []unstructured.Unstructured
			for i := range 1000 {
				nad := newNAD()
				nad.SetNamespace("blue")
				nad.SetName(fmt.Sprint("n", i))
				nad.Object["spec"] = map[string]any{"config": `{"type": "macvlan", "master": "eth1", ` +
					inRange(fmt.Sprintf("10.%d.%d.0/24", i>>8, i&0xff)) + more + "}"}
				objects = append(objects, *nad)
			}
			pass := func(count int) time.Duration {
				start := time.Now()
				r := &reconciler{}
				c := &cluster{nads: r.convertAll(objects[:count], tenants, convert.Options{}), memos: &r.memos}
				newPlan(r.Settings, c, map[client.ObjectKey]error{}, passLimits{paused: sets.New[string]()})
				return time.Since(start)
			}
			var few, many time.Duration
			for b.Loop() {
				few, many = few+pass(100), many+pass(1000)
			}
			b.ReportMetric(many.Seconds()*1000/float64(b.N), "ms/pass")
			b.ReportMetric(float64(many)/float64(few), "ratio")
		})
	}
}

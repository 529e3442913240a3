// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package dra

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestRestoredSliceEndsWithAnUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := startOwnedSlices(t)
		api := o.client.ResourceV1().ResourceSlices()
		list, err := api.List(t.Context(), metav1.ListOptions{})
		require.NoError(t, err)
		restored := &list.Items[0]
		restored.ObjectMeta = metav1.ObjectMeta{Name: restored.Name + "x"}
		_, err = api.Create(t.Context(), restored, metav1.CreateOptions{})
		require.NoError(t, err)
		o.client.ClearActions()
		time.Sleep(10 * syncDelay) // In virtual time, the library spins when its cache expires after a minute.
		var verbs []string
		for _, action := range o.client.Actions() {
			verbs = append(verbs, action.GetVerb())
		}
		require.Equal(t, []string{"delete", "list", "update"}, verbs, "the scheduler ignores a deletion")
	})
}

// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package status

import (
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/cilium/networkdriver/pkg/clusterdevices/holders"
	"github.com/cilium/networkdriver/pkg/clusterdevices/reader"
	"github.com/cilium/networkdriver/pkg/ndev/networkreport"
)

// moveTime is for how long an address without a ready holder may be on its way to one.
const moveTime = 30 * time.Second

// checkServices returns the Services that have an address. A tenant usually may not read them.
func (f *problems) checkServices(ctx context.Context, read *reader.Reader, scope networkreport.Scope, now time.Time,
) []holders.Service {
	services, err := holders.Read(ctx, read, func(s holders.Service) bool {
		return scope.AllNamespaces || s.Namespace == scope.Namespace
	})
	if !apierrors.IsForbidden(err) || scope.AllNamespaces {
		f.addUnread("the addresses of Services", err)
	}
	severities := map[holders.Blame]Severity{holders.OnService: Mistake, holders.OnAgent: Error, holders.OnWiring: Warning}
	for _, s := range services {
		if s.Trouble.IsEmpty() {
			continue
		}
		severity := severities[s.Blame]
		if now.Sub(s.UnreadySince) < moveTime {
			severity = Pending
		}
		f.add(Problem{
			Severity: severity, Advice: s.Trouble, Networks: []string{s.Network},
			Next: "kubectl describe service -n " + s.Namespace + " " + s.Name,
		})
	}
	return services
}

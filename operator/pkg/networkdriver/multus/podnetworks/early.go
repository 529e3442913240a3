// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package podnetworks

import (
	"context"
	"log/slog"
	"time"

	"k8s.io/apimachinery/pkg/util/cache"
	"k8s.io/client-go/util/flowcontrol"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/cilium/networkdriver/pkg/multus/plan"
)

const (
	// earlyRate and earlyBurst limit the templates that one replica creates, because its callers are not authenticated.
	earlyRate, earlyBurst = 10, 50
	earlyTimeout          = 2 * time.Second
	// templateGrace is how long the leader keeps a template that no pod names, because its pod may be in admission.
	templateGrace = 30 * time.Second
)

// earlyTemplates creates the templates of a pod before the pod exists. Kubernetes warns about a pod whose template is
// missing, however briefly. Only that warning depends on this step: the leader creates whatever is still missing.
type earlyTemplates struct {
	log     *slog.Logger
	client  client.Writer
	limiter flowcontrol.PassiveRateLimiter
	// recent holds the keys of templates that have just been seen, which saves the requests for a workload's other pods.
	recent *cache.Expiring
}

func newEarlyTemplates(log *slog.Logger, writer client.Writer) *earlyTemplates {
	return &earlyTemplates{
		log, writer, flowcontrol.NewTokenBucketPassiveRateLimiter(earlyRate, earlyBurst), cache.NewExpiring(),
	}
}

// create never waits for the rate limit, so that one tenant's pods do not delay the admission of another's.
func (e *earlyTemplates) create(ctx context.Context, claims []plan.Claim) {
	ctx, cancel := context.WithTimeout(ctx, earlyTimeout)
	defer cancel()
	for _, claim := range claims {
		key := client.ObjectKeyFromObject(claim.Template)
		if _, seen := e.recent.Get(key); seen || !e.limiter.TryAccept() {
			continue
		}
		if err := client.IgnoreAlreadyExists(e.client.Create(ctx, claim.Template)); err != nil {
			e.log.Debug("Leaving the creation of a template to the leader", "template", key, "error", err)
			continue
		}
		e.recent.Set(key, nil, earlyTimeout)
	}
}

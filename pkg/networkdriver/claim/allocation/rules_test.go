// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package allocation

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cilium/networkdriver/pkg/networkdriver/claim/claimtest"
	"github.com/cilium/networkdriver/pkg/networkdriver/claim/executor"
	"github.com/cilium/networkdriver/pkg/networkdriver/pod/podtraffic"
	"github.com/cilium/networkdriver/pkg/networkdriver/tables/podinterface"
)

// fakeRule needs an update whenever the test says so.
type fakeRule struct {
	name              string
	isOutdated, hangs atomic.Bool
}

func (r *fakeRule) Traits() podtraffic.Traits        { return podtraffic.Traits{Name: r.name} }
func (r *fakeRule) Applies(t podtraffic.Target) bool { return t.At == podtraffic.Changed }
func (r *fakeRule) Outdated(podtraffic.Target) bool  { return r.isOutdated.Load() }

func (r *fakeRule) Fetch(ctx context.Context, _ podtraffic.Target) (podtraffic.Update, error) {
	if r.hangs.Load() {
		<-ctx.Done()
		return podtraffic.Update{}, errors.New("the API server does not answer")
	}
	return podtraffic.Update{}, nil
}

func (r *fakeRule) Apply(t podtraffic.Target) (podinterface.Interface, error) {
	r.isOutdated.Store(false)
	return t.Interface, nil
}

func TestSlowRuleIsReportedAndDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := &fakeRule{name: "limit"}
		other := &fakeRule{name: "mark"}
		node := claimtest.NewNode(t, "a")
		node.Rules = []podtraffic.Rule{slow, other}
		f := fixtureOn(node)
		f.prepareEach("a")
		require.NoError(t, f.Executor.AttachFor(t.Context(), f.Host.StartSandbox("pod-a", "a"), executor.Caller{}))
		f.run(StepRules)

		slow.hangs.Store(true)
		slow.isOutdated.Store(true)
		other.isOutdated.Store(true)
		f.RulesChanged("")
		synctest.Wait()
		require.False(t, other.isOutdated.Load())

		time.Sleep(executor.MoveTimeout)
		require.Equal(t, []string{"cannot update the limit: the API server does not answer"}, f.Row("a").RuleFailures())
		slow.hangs.Store(false)
		time.Sleep(2 * time.Minute)
		require.False(t, slow.isOutdated.Load())
		require.Empty(t, f.Row("a").PendingRules)
	})
}

func TestLateFailureOfARepairIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		f := newFixture(t, "a")
		f.Logger = slog.New(slog.NewTextHandler(&log, nil))
		f.prepareEach("a")
		claim, err := f.Executor.Lock(t.Context(), f.Row("a").ClaimUID)
		require.NoError(t, err)
		defer claim.Unlock()

		f.repair(t.Context(), f.Row("a").PodUID)
		f.running.Wait()
		require.Regexp(t, "WARN .*Cannot repair .*is still running", log.String())
	})
}

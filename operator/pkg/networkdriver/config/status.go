// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package config

import (
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/operator/pkg/networkdriver/config/assignment"
	"github.com/cilium/networkdriver/pkg/k8s/configs/serving"
)

// Reasons of a cluster config's conditions, besides configurationConflict.
const (
	reasonConfigured  = "Configured"
	reasonNoNodes     = "NoMatchingNodes"
	reasonConfiguring = "Configuring"
	reasonWriteFailed = "WriteFailed"
	reasonInvalid     = "InvalidConfig"
	reasonNoConflict  = "NoConflict"
)

// reasonTakenOver is the event reason for taking over a node config that the operator did not create.
const reasonTakenOver = "TakenOver"

// Kubernetes limits for the length of messages, in bytes.
const (
	maxConditionLength = 32768
	maxEventLength     = 1024
)

// frozenSampleSize is how many frozen node configs a message names.
const frozenSampleSize = 3

// summary holds everything that is needed to compute a cluster config's status.
type summary struct {
	assignment.Verdict
	object  *clusterConfig
	invalid error
	// selector is the last valid node selector, or nil if it is unknown.
	selector labels.Selector
	inSync   int
	failed   int
	// frozen counts the node configs that are no longer reconciled. frozenSample lists the first few by name.
	frozen       int
	frozenSample []string
	// failure describes one of the refused writes.
	failure string
	// tally has the verdicts of the nodes that are in sync. It is empty until [tracker.judge].
	tally serving.Tally
}

// summary returns the summary of a cluster config, or nil if the config does not exist.
func (l *tracker) summary(name string) *summary {
	l.mu.Lock()
	defer l.mu.Unlock()
	g := l.configs[name]
	if g == nil {
		return nil
	}
	v := &summary{
		Verdict: l.assignment.Verdict(name), object: g.object, invalid: g.invalid, selector: g.selector,
		inSync: g.inSync, failed: g.failed.Len(), frozen: g.frozen.Len(),
	}
	g.frozen.Ascend(func(node string) bool {
		v.frozenSample = append(v.frozenSample, node)
		return len(v.frozenSample) < frozenSampleSize
	})
	if node, ok := g.failed.Min(); ok {
		if row, _, ok := l.tables.nodeConfigs.Get(l.tables.db.ReadTxn(), NodeConfigByNode(node)); ok {
			v.failure = node + ": " + row.Error
		}
	}
	return v
}

// judge adds the verdicts of a cluster config's nodes to its summary. Unlike the summary, it visits each node.
func (l *tracker) judge(v *summary) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for node, verdict := range l.verdicts[v.object.Name] {
		v.tally.Add(verdict, node)
	}
}

// reportNodes adds to a status what the nodes report. It returns the time after which that changes by itself, or 0.
func (v *summary) reportNodes(status *v2alpha1.CiliumNetworkDriverClusterConfigStatus) (changesIn time.Duration) {
	conditions := serving.Status{Conditions: &status.Conditions, Generation: v.object.Generation, Now: time.Now()}
	status.ServingNodes = new(int32)
	switch ready := *meta.FindStatusCondition(status.Conditions, v2alpha1.ConditionReady); {
	case v.invalid != nil:
		conditions.ReportInvalid(ready.Reason, ready.Message)
	case v.Winner != "":
		conditions.ReportConflict(ready.Reason, ready.Message)
	default:
		if ready.Status != metav1.ConditionTrue {
			v.tally.Pending = ready.Message
		}
		*status.ServingNodes, changesIn = conditions.Report(&v.tally)
	}
	return changesIn
}

// wroteStatus records the API server's response to a status write.
func (l *tracker) wroteStatus(object *clusterConfig) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if g := l.configs[object.Name]; g != nil && g.object.UID == object.UID && older(g.object.ResourceVersion, object.ResourceVersion) {
		status := *g.object
		status.Status = object.Status
		status.ResourceVersion = object.ResourceVersion
		g.object = &status
	}
}

// isFinal reports whether the status no longer depends on pending writes.
func (v *summary) isFinal() bool {
	return v.invalid != nil || v.Winner != "" || v.inSync+v.failed == v.Matched
}

// status returns the status that the cluster config should have, without what its nodes report.
func (v *summary) status() v2alpha1.CiliumNetworkDriverClusterConfigStatus {
	status := v2alpha1.CiliumNetworkDriverClusterConfigStatus{
		ObservedGeneration: v.object.Generation,
		Conditions:         append([]metav1.Condition(nil), v.object.Status.Conditions...),
		MatchedNodes:       int32(v.Matched),
		ConfiguredNodes:    int32(v.inSync),
		FrozenNodes:        int32(v.frozen),
	}
	if v.selector != nil {
		selector := v.selector.String()
		status.LastValidSelector = &selector
	}
	set := func(kind string, ok bool, reason, message string) {
		condition := metav1.Condition{
			Type: kind, Status: metav1.ConditionFalse, Reason: reason, Message: shorten(message, maxConditionLength), ObservedGeneration: v.object.Generation,
		}
		if ok {
			condition.Status = metav1.ConditionTrue
		}
		meta.SetStatusCondition(&status.Conditions, condition)
	}
	conflict := v.conflict()
	frozen := v.frozenMessage()
	switch {
	case v.invalid != nil:
		set(v2alpha1.ConditionReady, false, reasonInvalid, v.invalid.Error()+". It configures no node until that is corrected."+frozen)
	case v.Winner != "":
		set(v2alpha1.ConditionReady, false, v2alpha1.ReasonConfigurationConflict, conflict)
	case v.failed > 0:
		set(v2alpha1.ConditionReady, false, reasonWriteFailed, fmt.Sprintf("%d of %d node configs cannot be written, trying again; %s", v.failed, v.Matched, v.failure))
	case v.inSync < v.Matched:
		set(v2alpha1.ConditionReady, false, reasonConfiguring, fmt.Sprintf("%d of %d nodes are configured", v.inSync, v.Matched))
	case v.Matched == 0:
		set(v2alpha1.ConditionReady, true, reasonNoNodes, "The selector matches no node"+v.missing())
	default:
		set(v2alpha1.ConditionReady, true, reasonConfigured, "All nodes that the selector matches are configured"+v.missing())
	}
	switch {
	case v.invalid != nil:
		set(v2alpha1.ConditionConflicting, false, reasonInvalid, "")
	case conflict != "":
		set(v2alpha1.ConditionConflicting, true, v2alpha1.ReasonConfigurationConflict, conflict)
	default:
		set(v2alpha1.ConditionConflicting, false, reasonNoConflict, "")
	}
	return status
}

// conflict describes a conflict: the winner, the contested nodes, the node configs that are kept, and the fix. It
// returns "" if there is no conflict.
func (v *summary) conflict() string {
	if v.Winner == "" {
		return ""
	}
	message := fmt.Sprintf("Cluster config %s takes precedence and manages nodes that this one also selects: %s. "+
		"This one configures no node.",
		v.Winner, sample(v.Sample, v.Contested))
	if v.frozen > 0 {
		message += v.frozenMessage() + fmt.Sprintf(" To resolve the conflict, change a selector or label so that no "+
			"node is selected by both, or delete %s.", v.Winner)
	}
	return message
}

// frozenMessage lists the node configs that are no longer reconciled, or returns "" if there are none.
func (v *summary) frozenMessage() string {
	if v.frozen == 0 {
		return ""
	}
	return fmt.Sprintf(" Its existing node configs are kept but no longer updated. Frozen node configs: %d (%s).",
		v.frozen, sample(v.frozenSample, v.frozen))
}

// missing lists the node configs that are kept although their CiliumNode is missing, or returns "" if there are none.
func (v *summary) missing() string {
	if v.frozen == 0 {
		return ""
	}
	return fmt.Sprintf(". Frozen node configs: %d (%s). Their CiliumNodes are missing since the CiliumNode CRD was "+
		"recreated; delete the node configs of nodes that no longer exist.",
		v.frozen, sample(v.frozenSample, v.frozen))
}

// sample lists the first nodes, followed by the number of remaining ones.
func sample(first []string, all int) string {
	list := strings.Join(first, ", ")
	if more := all - len(first); more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	return list
}

// shorten truncates text to at most length bytes, without splitting a character.
func shorten(text string, length int) string {
	if len(text) <= length {
		return text
	}
	cut := length - len("...")
	for !utf8.RuneStart(text[cut]) {
		cut--
	}
	return text[:cut] + "..."
}

// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package main

import (
	"regexp"
	"strings"
)

// rules lists the refused phrases, separated by commas, and what to write instead. A word that also has a standard
// technical meaning, such as "home" or "wire", appears only in phrases that never have that meaning.
var rules = []struct{ phrases, instead string }{
	{"allot, allots, allotted, allotting, allotment, allotments, unallotted", "allocate"},
	{"anew", "recreated, rebound or again"},
	{"astray", "in the wrong VLAN"},
	{"at work", "running or applied"},
	{"agent is away, agent was away, kubelet is away, kubelet was away, server is away, server was away, " +
		"operator is away, operator was away, runtime is away, runtime was away", "down or unreachable"},
	{"certain address, certain addresses", "static IP"},
	{"debt, debts", "pending rename"},
	{"earlier life, earlier lives", "previous run"},
	{"folder, folders", "directory"},
	{"for ever", "indefinitely or permanently"},
	{"give back, gives back, gave back, given back, giving back, give it back, gives it back, give them back, " +
		"gives them back, put back, puts back, putting back", "release or restore"},
	{"govern, governs, governed, governing", "manage"},
	{"hand over, handover", "reassign or reassignment"},
	{"come home, comes home, came home, coming home, go home, goes home, went home, bring home, brings home, " +
		"brought home, at home", "(return to) the host network namespace"},
	{"insist, insists", "retry"},
	{"mend, mends, mended, mending, put right, puts right", "fix, repair or reconcile"},
	{"nic that pods share, nics that pods share", "macvlan or ipvlan parent"},
	{"owe, owes, owed", "pending, or needs to be prepared again"},
	{"peace", "recovery delay"},
	{"processor, processors", "CPU"},
	{"program that drives", "userspace driver"},
	{"story, stories", "diagnosis"},
	{"unjudged", "needs an overlap check"},
	{"verbed", "RDMA-capable"},
	{"whole nic, whole nics", "physical NIC"},
	{"one wire, same wire", "L2 segment"},
	{"bare wire", "untagged"},
	{"younger, youngest", "newer or newest"},
}

// keptNames are exact, case-sensitive strings that contain a refused phrase but cannot change, because users, stored
// files or other programs depend on them.
var keptNames = []string{
	"DeviceAstray",               // an event reason
	`"give-back"`, "`give-back`", // a stage in metrics, and a job
	`"hand-over"`, "`hand-over`", // a job
	`json:"debt"`, `"debt":`, // a field of the journal
	"grafana_folder", // an annotation that Grafana defines
	"processor:",     // a key in the configuration of crd-ref-docs
}

// keptIdentifiers matches the released struct fields and interface methods, which an alias cannot rename, and a state
// that kubectl ndev prints. It matches only entire identifiers, so a new name that contains one of them is
// still reported.
var keptIdentifiers = regexp.MustCompile(
	`\b(Allotted|CDIFolder|Debts|Folder|Governed|OweClaim|Owed|OwedClaims|SaveDebt|Story|Unjudged)\b`)

// phrase is one refused sequence of lower-case words.
type phrase struct {
	words   []string
	instead string
}

var phrasesByFirstWord = indexRules()

func indexRules() map[string][]phrase {
	index := map[string][]phrase{}
	for _, rule := range rules {
		for text := range strings.SplitSeq(rule.phrases, ",") {
			words := strings.Fields(text)
			index[words[0]] = append(index[words[0]], phrase{words, rule.instead})
		}
	}
	return index
}

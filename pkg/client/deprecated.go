// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package client

// Prompt is the former name of [PriorityClient].
//
// Deprecated: Use [PriorityClient].
type Prompt = PriorityClient

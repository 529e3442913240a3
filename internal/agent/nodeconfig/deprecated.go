// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package nodeconfig

import "github.com/cilium/networkdriver/api/v2alpha1"

// Seen calls [StatusWriter.Observe].
//
// Deprecated: Use [StatusWriter.Observe].
func (w *StatusWriter) Seen(config *v2alpha1.CiliumNetworkDriverNodeConfig) { w.Observe(config) }

// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of Cilium

package metadata

import "github.com/cilium/networkdriver/pkg/networkdriver/tables"

// Off calls [Files.Disabled].
//
// Deprecated: Use [Files.Disabled].
func (f *Files) Off() error { return f.Disabled() }

// Describe calls [Files.Update].
//
// Deprecated: Use [Files.Update].
func (f *Files) Describe(rows []*tables.DRAAllocation) error { return f.Update(rows) }

// Undescribe calls [Files.Remove].
//
// Deprecated: Use [Files.Remove].
func (f *Files) Undescribe(claim tables.ClaimRef) { f.Remove(claim) }

// UndescribeOthers calls [Files.RemoveOthers].
//
// Deprecated: Use [Files.RemoveOthers].
func (f *Files) UndescribeOthers(claims []tables.ClaimRef) { f.RemoveOthers(claims) }

// KeepDescriptions calls [Files.RestoreSpecs].
//
// Deprecated: Use [Files.RestoreSpecs].
func (f *Files) KeepDescriptions() { f.RestoreSpecs() }

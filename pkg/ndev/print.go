// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

package ndev

import (
	"bufio"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/cli-runtime/pkg/printers"

	"github.com/cilium/networkdriver/pkg/clusterdevices/diagnosis"
	"github.com/cilium/networkdriver/pkg/clusterdevices/inventory"
	"github.com/cilium/networkdriver/pkg/problem/advice"
)

// printing holds the output flags.
type printing struct {
	output    string
	noHeaders bool
	jsonYAML  *genericclioptions.JSONYamlPrintFlags
	templates *genericclioptions.KubeTemplatePrintFlags
	now       func() time.Time
}

func newPrinting() *printing {
	return &printing{
		jsonYAML: genericclioptions.NewJSONYamlPrintFlags(), templates: genericclioptions.NewKubeTemplatePrintFlags(), now: time.Now,
	}
}

func (p *printing) addFlags(cmd *cobra.Command) {
	formats := append([]string{"wide"}, append(p.jsonYAML.AllowedFormats(), p.templates.AllowedFormats()...)...)
	flags := cmd.PersistentFlags()
	flags.StringVarP(&p.output, "output", "o", "", "Output format. One of: "+strings.Join(formats, ", "))
	p.addHeadersFlag(cmd)
	// The printers register their flags on a single command, so copy them to make them persistent.
	printerFlags := &cobra.Command{}
	p.jsonYAML.AddFlags(printerFlags)
	p.templates.AddFlags(printerFlags)
	flags.AddFlagSet(printerFlags.Flags())
}

func (p *printing) addHeadersFlag(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&p.noHeaders, "no-headers", false, "Do not print column headers")
}

// printer returns nil unless the user chose a machine-readable format.
func (p *printing) printer() (printers.ResourcePrinter, error) {
	if p.output == "" || p.output == "wide" {
		return nil, nil
	}
	printer, err := p.jsonYAML.ToPrinter(p.output)
	if genericclioptions.IsNoCompatiblePrinterError(err) {
		printer, err = p.templates.ToPrinter(p.output)
	}
	if genericclioptions.IsNoCompatiblePrinterError(err) {
		return nil, fmt.Errorf("--output: %q is not one of wide, %s", p.output,
			strings.Join(append(p.jsonYAML.AllowedFormats(), p.templates.AllowedFormats()...), ", "))
	}
	return printer, err
}

// object prints the object if the user chose a machine-readable format.
func (p *printing) object(w io.Writer, object runtime.Object) (printed bool, err error) {
	printer, err := p.printer()
	if err != nil || printer == nil {
		return err != nil, err
	}
	if _, ok := printer.(*printers.JSONPrinter); ok || p.output == "json" {
		w = jsonWriter{w}
	}
	return true, printer.PrintObj(object, w)
}

// manifests prints objects as YAML documents, or as a List in the format that the user chose.
func (p *printing) manifests(w io.Writer, objects []*unstructured.Unstructured) error {
	list := &unstructured.UnstructuredList{Object: map[string]any{"apiVersion": "v1", "kind": "List"}}
	for _, object := range objects {
		list.Items = append(list.Items, *object)
	}
	printed, err := p.object(w, list)
	documents := &printers.YAMLPrinter{}
	for i := 0; !printed && err == nil && i < len(objects); i++ {
		err = documents.PrintObj(objects[i], w)
	}
	return err
}

// layout says which table has a column.
type layout int

const (
	both layout = iota
	narrow
	wide
)

// column is a column of the device table.
type column struct {
	name   string
	layout layout
	cell   func(*inventory.ListedDevice) string
}

// ofUse returns a cell function that yields "" for an unused device.
func ofUse(text func(*inventory.Use) string) func(*inventory.ListedDevice) string {
	return func(d *inventory.ListedDevice) string {
		if d.Use == nil {
			return ""
		}
		return text(d.Use)
	}
}

// knownHealth does not call a device "ok" whose pod may be stuck.
func knownHealth(d *inventory.ListedDevice) string {
	if d.State == inventory.StateAllocated && len(d.Problems) == 0 {
		return ""
	}
	return d.Health()
}

// withoutShareID returns the name of a subinterface's parent, or that of any other device.
func withoutShareID(d *inventory.ListedDevice) string {
	if d.Use == nil {
		return d.Device
	}
	return shareID.ReplaceAllString(d.Device, "")
}

var shareID = regexp.MustCompile(`-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

var columns = []column{
	{"NODE", both, func(d *inventory.ListedDevice) string { return d.Node }},
	{"POOL", both, func(d *inventory.ListedDevice) string { return d.Pool }},
	{"DEVICE", narrow, withoutShareID},
	{"DEVICE", wide, func(d *inventory.ListedDevice) string { return d.Device }},
	{"MANAGER", wide, func(d *inventory.ListedDevice) string { return d.Manager }},
	{"PF", wide, func(d *inventory.ListedDevice) string { return d.PF }},
	{"HOST-INTERFACE", wide, func(d *inventory.ListedDevice) string { return d.HostInterface }},
	{"STATE", both, func(d *inventory.ListedDevice) string { return d.State }},
	{"CLAIM", wide, ofUse(func(u *inventory.Use) string { return u.Namespace + "/" + u.Claim })},
	{"REQUEST", wide, ofUse(func(u *inventory.Use) string { return u.Request })},
	{"POD", both, ofUse((*inventory.Use).PodName)},
	{"INTERFACE", wide, ofUse(func(u *inventory.Use) string { return u.Interface })},
	{"NETWORK", both, ofUse(func(u *inventory.Use) string { return u.Network })},
	{"VLAN", wide, ofUse(func(u *inventory.Use) string {
		if u.VLAN == 0 {
			return ""
		}
		return strconv.Itoa(u.VLAN)
	})},
	{"MAC", wide, ofUse(func(u *inventory.Use) string { return u.MAC })},
	{"ADDRESSES", both, ofUse(func(u *inventory.Use) string {
		return strings.Join(inventory.AllAddresses(u.Addresses, u.Learned), ",")
	})},
	{"HEALTH", both, knownHealth},
}

func warnUnread(w io.Writer, unread []string) {
	for _, what := range unread {
		fmt.Fprintf(w, "Could not read %s\n", advice.Safe(what))
	}
}

// devices prints the devices that a filter has selected.
func (p *printing) devices(streams genericiooptions.IOStreams, list *inventory.DeviceList,
	filter inventory.Options,
) error {
	warnUnread(streams.ErrOut, list.Unread)
	switch printed, err := p.object(streams.Out, list); {
	case printed:
		return err
	case len(list.Items) > 0:
		return p.table(streams.Out, list.Items)
	case filter.Unhealthy:
		fmt.Fprintln(streams.ErrOut, "No unhealthy devices found.")
	case !reflect.ValueOf(filter).IsZero():
		fmt.Fprintln(streams.ErrOut, "No devices match the flags.")
	default:
		fmt.Fprintln(streams.ErrOut, `No devices found. Create a network with "kubectl ndev create", `+
			`or check the nodes with "kubectl get ndnc".`)
	}
	return nil
}

// diagnosis prints a pod's diagnosis.
func (p *printing) diagnosis(streams genericiooptions.IOStreams, s *diagnosis.Diagnosis) error {
	if printed, err := p.object(streams.Out, s); printed {
		return err
	}
	return s.Print(streams.Out, p.output == "wide", p.now())
}

// table prints devices in columns. It makes two passes instead of storing the cells, because there may be very many
// devices.
func (p *printing) table(w io.Writer, devices []inventory.ListedDevice) error {
	var shown []column
	for _, c := range columns {
		if c.layout == both || (c.layout == wide) == (p.output == "wide") {
			shown = append(shown, c)
		}
	}
	widths := make([]int, len(shown))
	for i, c := range shown {
		widths[i] = len(c.name)
	}
	for i := range devices {
		for j, c := range shown {
			widths[j] = max(widths[j], utf8.RuneCountInString(cell(c, &devices[i])))
		}
	}
	out := bufio.NewWriterSize(w, 1<<16)
	line := func(text func(column) string) {
		for j, c := range shown {
			t := text(c)
			out.WriteString(t)
			if j == len(shown)-1 {
				break
			}
			for range widths[j] + 3 - utf8.RuneCountInString(t) {
				out.WriteByte(' ')
			}
		}
		out.WriteByte('\n')
	}
	if !p.noHeaders {
		line(func(c column) string { return c.name })
	}
	for i := range devices {
		line(func(c column) string { return cell(c, &devices[i]) })
	}
	// bufio.Writer remembers its first error, so checking Flush is enough.
	return out.Flush()
}

func cell(c column, d *inventory.ListedDevice) string {
	if text := c.cell(d); text != "" {
		return advice.Safe(text)
	}
	return "-"
}

// jsonWriter escapes the characters in a JSON document that [advice.Safe] escapes in text. Each Write must
// contain a whole document. The meaning does not change: apart from line breaks, which are kept, such characters can
// occur only inside strings.
type jsonWriter struct{ io.Writer }

// Write implements [io.Writer].
func (w jsonWriter) Write(data []byte) (int, error) {
	isSafe := func(r rune) bool { return r == '\n' || unicode.IsPrint(r) }
	var out []byte
	start := 0
	for i := 0; i < len(data); {
		r := rune(data[i])
		size := 1
		if r >= utf8.RuneSelf {
			r, size = utf8.DecodeRune(data[i:])
		}
		if !isSafe(r) {
			out = append(out, data[start:i]...)
			units := utf16.AppendRune(nil, r)
			for _, unit := range units {
				out = fmt.Appendf(out, `\u%04x`, unit)
			}
			start = i + size
		}
		i += size
	}
	if start == 0 {
		return w.Writer.Write(data)
	}
	if _, err := w.Writer.Write(append(out, data[start:]...)); err != nil {
		return 0, err
	}
	return len(data), nil
}

// SPDX-License-Identifier: Apache-2.0
// Copyright Authors of the Cilium Network Driver

// Package bugreport collects diagnostics of an agent or the operator into an archive that is safe to share. It collects
// only what this package lists explicitly: never a whole directory, a process's environment, or, outside sysfs, a file
// that the driver did not write. It removes anything that looks like a secret before adding a file.
package bugreport

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	specs "tags.cncf.io/container-device-interface/specs-go"

	"github.com/cilium/networkdriver/api/v2alpha1"
	"github.com/cilium/networkdriver/pkg/checkreport"
	"github.com/cilium/networkdriver/pkg/health"
	"github.com/cilium/networkdriver/pkg/networkdriver/node/debug"
	"github.com/cilium/networkdriver/pkg/statedir"
	"github.com/cilium/networkdriver/pkg/version"
)

// maxFile is the size limit for a file that is read from the node.
const maxFile = 4 << 20

// Program is the running agent or operator. Outside tests it is a [debug.Client].
type Program interface {
	Dump(context.Context) (json.RawMessage, error)
	Devices(context.Context) ([]debug.Device, error)
	Status(context.Context) (health.Status, error)
	Config(context.Context) (map[string]string, error)
	Version(context.Context) (string, error)
	Log(context.Context) ([]byte, error)
}

// Params are the inputs of a report.
type Params struct {
	Program Program
	// JournalDir and CDIDir are the agent's directories. They are used if the agent does not report its own.
	JournalDir, CDIDir string
	// Links reads the links of the node.
	Links func() ([]Link, error)
	// Sysfs is the mount point of a sysfs that shows those links. If it is empty, the report omits the PFs' trees.
	Sysfs string
	// CheckNode returns the agent's report on the node, which has the cards' firmware versions. It may be nil.
	CheckNode func(context.Context) (checkreport.Report, error)
	Now       time.Time
}

// reportFile is a file in the archive.
type reportFile struct {
	name    string
	content func(context.Context) ([]byte, error)
}

// Write writes the report as a gzip-compressed tar archive. A report is most useful when something is broken, so a
// failure to collect an item is not an error: Write returns such items in missing and lists them in the archive. It
// returns an error only if writing fails.
func Write(ctx context.Context, w io.Writer, p Params) (missing []string, err error) {
	compressed := gzip.NewWriter(w)
	archive := tar.NewWriter(compressed)
	add := func(name string, content []byte) error {
		content = scrub(content)
		if err := archive.WriteHeader(&tar.Header{
			Typeflag: tar.TypeReg, Name: "bugreport/" + name, Mode: 0o600, Size: int64(len(content)), ModTime: p.Now, Format: tar.FormatPAX,
		}); err != nil {
			return err
		}
		_, err := archive.Write(content)
		return err
	}
	config, configErr := p.Program.Config(ctx)
	collected := []reportFile{
		{"version.txt", p.version},
		{"config.json", func(context.Context) ([]byte, error) { return toJSON(withoutSecrets(config), configErr) }},
		{"status.json", func(ctx context.Context) ([]byte, error) { return encode(p.Program.Status(ctx)) }},
		{"devices.json", func(ctx context.Context) ([]byte, error) { return encode(p.Program.Devices(ctx)) }},
		{"tables.json", func(ctx context.Context) ([]byte, error) { return p.Program.Dump(ctx) }},
		{"log.txt", p.Program.Log},
		{"links.json", func(context.Context) ([]byte, error) { return encode(p.Links()) }},
	}
	if p.CheckNode != nil {
		check := func(ctx context.Context) ([]byte, error) { return encode(p.CheckNode(ctx)) }
		collected = append(collected, reportFile{"check.json", check})
	}
	if p.Sysfs != "" {
		trees, err := sysfsFiles(p.Sysfs)
		collected = append(collected, trees...)
		if err != nil {
			missing = append(missing, err.Error())
		}
	}
	journal, err := journalFiles(cmp.Or(config["journal-dir"], p.JournalDir))
	if err != nil {
		missing = append(missing, err.Error())
	}
	specs, err := cdiFiles(cmp.Or(config["cdi-spec-dir"], p.CDIDir), driversIn(journal))
	if err != nil {
		missing = append(missing, err.Error())
	}
	for _, file := range slices.Concat(collected, journal, specs) {
		content, err := file.content(ctx)
		if err != nil {
			missing = append(missing, file.name+": "+err.Error())
			continue
		}
		if err := add(file.name, content); err != nil {
			return missing, fmt.Errorf("write the report: %w", err)
		}
	}
	if len(missing) > 0 {
		err = add("missing.txt", []byte(strings.Join(missing, "\n")+"\n"))
	}
	if err := errors.Join(err, archive.Close(), compressed.Close()); err != nil {
		return missing, fmt.Errorf("write the report: %w", err)
	}
	return missing, nil
}

// encode marshals a function's result as JSON, or passes on its error.
func encode[T any](value T, err error) ([]byte, error) { return toJSON(value, err) }

func toJSON(value any, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	return json.MarshalIndent(value, "", "  ")
}

// version reports the versions of cilium-dbg, the running program and the kernel.
func (p Params) version(ctx context.Context) ([]byte, error) {
	running, err := p.Program.Version(ctx)
	if err != nil {
		running = "not known: " + err.Error()
	}
	var name unix.Utsname
	if err := unix.Uname(&name); err != nil {
		return nil, fmt.Errorf("read the kernel version: %w", err)
	}
	return fmt.Appendf(nil, "cilium-dbg: %s\nprogram: %s\nkernel: %s %s %s\ntime: %s\n", version.String(), running,
		unix.ByteSliceToString(name.Release[:]), unix.ByteSliceToString(name.Version[:]), unix.ByteSliceToString(name.Machine[:]),
		p.Now.UTC().Format(time.RFC3339)), nil
}

// journalFile matches the names of the files that the journal writes.
var journalFile = regexp.MustCompile(`^([a-z0-9]([-a-z0-9]*[a-z0-9])?\.json|[a-z0-9]([-a-z0-9]*[a-z0-9])?\.(names|claim)|id|config)$`)

func journalFiles(dir string) ([]reportFile, error) {
	return filesIn("journal", dir, journalFile.MatchString, func(_ string, data []byte) ([]byte, error) {
		return data, nil
	})
}

// driversIn returns the default driver name and the driver names found in the journal's files.
func driversIn(journal []reportFile) []string {
	drivers := []string{v2alpha1.DefaultDriverName}
	for _, file := range journal {
		data, err := file.content(context.Background())
		if err != nil {
			continue // Write reports the error when it adds this file.
		}
		var entry struct {
			Driver string `json:"driver"`
			Config struct {
				Spec struct {
					DriverName string `json:"driverName"`
				} `json:"spec"`
			} `json:"config"`
		}
		if json.Unmarshal(data, &entry) == nil {
			drivers = append(drivers, entry.Driver, entry.Config.Spec.DriverName)
		}
	}
	return drivers
}

// cdiFiles returns the CDI spec files of the given drivers. Other vendors' files may contain secrets.
func cdiFiles(dir string, drivers []string) ([]reportFile, error) {
	ours := func(name string) bool {
		return strings.HasSuffix(name, ".json") && slices.ContainsFunc(drivers, func(driver string) bool {
			name := strings.TrimPrefix(name, "dra.") // The agent adds this prefix to a name that begins with a digit.
			return driver != "" && (strings.HasPrefix(name, driver+"-claim_") || strings.HasPrefix(name, driver+"_metadata_"))
		})
	}
	return filesIn("cdi", dir, ours, withoutEnvironment)
}

// driverVariables matches the environment variables that the driver sets in containers.
var driverVariables = regexp.MustCompile(`^(NETWORKDRIVER_CLAIM_|PCIDEVICE_)`)

// withoutEnvironment removes from a CDI spec the values of environment variables that are not the driver's own.
func withoutEnvironment(name string, data []byte) ([]byte, error) {
	var spec specs.Spec
	if err := json.Unmarshal(data, &spec); err != nil {
		return nil, fmt.Errorf("%s is not a CDI spec file: %w", name, err)
	}
	edits := []*specs.ContainerEdits{&spec.ContainerEdits}
	for i := range spec.Devices {
		edits = append(edits, &spec.Devices[i].ContainerEdits)
	}
	for _, e := range edits {
		environments := []*[]string{&e.Env}
		for _, hook := range e.Hooks {
			environments = append(environments, &hook.Env)
		}
		for _, environment := range environments {
			for i, variable := range *environment {
				if name, _, _ := strings.Cut(variable, "="); !driverVariables.MatchString(name) {
					(*environment)[i] = name + "=" + removed
				}
			}
		}
	}
	return toJSON(spec, nil)
}

// filesIn returns the wanted regular files in a directory. It skips symbolic links, sockets and other special files.
func filesIn(
	name, dir string, wanted func(string) bool, clean func(string, []byte) ([]byte, error),
) ([]reportFile, error) {
	files, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: directory %s does not exist", name, dir)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	var collected []reportFile
	for _, file := range files {
		if !wanted(file.Name()) || !file.Type().IsRegular() {
			continue
		}
		path := filepath.Join(dir, file.Name())
		collected = append(collected, reportFile{name + "/" + file.Name(), func(context.Context) ([]byte, error) {
			data, err := statedir.Read(path, maxFile)
			if err != nil {
				return nil, err
			}
			return clean(file.Name(), data)
		}})
	}
	return collected, nil
}

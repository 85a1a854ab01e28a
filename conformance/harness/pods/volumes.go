package pods

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"conformance/harness/must"
)

// volume is a folder or file of this machine that containers may mount.
type volume struct {
	path string
	// projected volumes are always read-only.
	projected bool
}

// file is one file of a projected volume.
type file struct {
	data []byte
	mode int32
}

func (p *Pod) prepareVolume(spec corev1.Volume) (v volume, err error) {
	defer must.Return(&err)
	own := filepath.Join(p.folder, "volumes", spec.Name)

	switch {
	case spec.HostPath != nil:
		return p.hostPath(spec.HostPath)
	case spec.EmptyDir != nil:
		must.Do(os.MkdirAll(own, 0o777))
		must.Do(os.Chmod(own, 0o777))
		return volume{path: own}, p.giveToGroup(own, 0o660)
	case spec.PersistentVolumeClaim != nil && p.sources.Claim != nil:
		folder := must.Get(p.sources.Claim(spec.PersistentVolumeClaim.ClaimName))
		must.Do(os.MkdirAll(folder, 0o755))
		return volume{path: folder}, p.giveToGroup(folder, 0o660)
	}

	if projection := asProjection(spec); projection != nil {
		return volume{path: own, projected: true}, p.project(own, projection)
	}
	return v, errors.New("the stand-in does not support its type")
}

func (p *Pod) hostPath(source *corev1.HostPathVolumeSource) (v volume, err error) {
	defer must.Return(&err)
	path := filepath.Join(p.node.Root, source.Path)

	switch or(source.Type, corev1.HostPathUnset) {
	case corev1.HostPathDirectoryOrCreate, corev1.HostPathUnset:
		if _, err := os.Stat(path); err != nil {
			must.Do(os.MkdirAll(path, 0o755))
		}
	case corev1.HostPathFileOrCreate:
		must.Do(must.Get(os.OpenFile(path, os.O_CREATE, 0o644)).Close())
	}
	_, err = os.Stat(path)
	return volume{path: path}, err
}

// giveToGroup applies fsGroup as a kubelet does at every start of a pod: the group owns every file, and gets these permissions.
func (p *Pod) giveToGroup(folder string, permissions fs.FileMode) error {
	context := p.Manifest.Spec.SecurityContext
	if context == nil || context.FSGroup == nil {
		return nil
	}
	return filepath.Walk(folder, func(path string, info fs.FileInfo, err error) error {
		// Another pod may be writing to the same claim.
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil || info.Mode()&fs.ModeSymlink != 0 {
			return err
		}

		mode := info.Mode() | permissions
		if info.IsDir() {
			mode |= fs.ModeSetgid | 0o110
		}
		err = errors.Join(os.Chown(path, -1, int(*context.FSGroup)), os.Chmod(path, mode))
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

// asProjection expresses the volumes of Secrets, ConfigMaps and the downward API as the projected volume that they equal.
func asProjection(spec corev1.Volume) *corev1.ProjectedVolumeSource {
	var source corev1.VolumeProjection
	var mode *int32
	switch {
	case spec.Secret != nil:
		source.Secret = &corev1.SecretProjection{Items: spec.Secret.Items, Optional: spec.Secret.Optional}
		source.Secret.Name = spec.Secret.SecretName
		mode = spec.Secret.DefaultMode
	case spec.ConfigMap != nil:
		source.ConfigMap = &corev1.ConfigMapProjection{Items: spec.ConfigMap.Items, Optional: spec.ConfigMap.Optional}
		source.ConfigMap.Name = spec.ConfigMap.Name
		mode = spec.ConfigMap.DefaultMode
	case spec.DownwardAPI != nil:
		source.DownwardAPI = &corev1.DownwardAPIProjection{Items: spec.DownwardAPI.Items}
		mode = spec.DownwardAPI.DefaultMode
	default:
		return spec.Projected
	}
	return &corev1.ProjectedVolumeSource{Sources: []corev1.VolumeProjection{source}, DefaultMode: mode}
}

// project writes a volume in a kubelet's layout: each name is a link into "..data", which is replaced in one step.
func (p *Pod) project(folder string, projection *corev1.ProjectedVolumeSource) (err error) {
	defer must.Return(&err)
	files := map[string]file{}
	for _, source := range projection.Sources {
		must.Do(p.addFiles(files, source, or(projection.DefaultMode, 0o644)))
	}

	must.Do(os.MkdirAll(folder, 0o755))
	version := must.Get(os.MkdirTemp(folder, "..version"))
	must.Do(os.Chmod(version, 0o755))
	for name, file := range files {
		path := filepath.Join(version, name)
		must.Do(os.MkdirAll(filepath.Dir(path), 0o755))
		must.Do(os.WriteFile(path, file.data, fs.FileMode(file.mode)))
	}
	must.Do(p.giveToGroup(version, 0o440))

	must.Do(os.Symlink(filepath.Base(version), filepath.Join(folder, "..next")))
	must.Do(os.Rename(filepath.Join(folder, "..next"), filepath.Join(folder, "..data")))
	for name := range files {
		first, _, _ := strings.Cut(name, "/")
		if err := os.Symlink("..data/"+first, filepath.Join(folder, first)); !errors.Is(err, fs.ErrExist) {
			must.Do(err)
		}
	}
	return nil
}

func (p *Pod) addFiles(files map[string]file, source corev1.VolumeProjection, mode int32) (err error) {
	defer must.Return(&err)
	addKeys := func(owner string, keys content, items []corev1.KeyToPath, optional *bool) {
		if len(items) == 0 {
			for key, data := range keys {
				files[key] = file{data, mode}
			}
		}
		for _, item := range items {
			data, found, err := keys.key(owner, item.Key, optional)
			must.Do(err)
			if found {
				files[item.Path] = file{data, or(item.Mode, mode)}
			}
		}
	}

	switch {
	case source.Secret != nil:
		s := source.Secret
		addKeys("Secret "+s.Name, must.Get(p.sources.secret(s.Name, s.Optional)), s.Items, s.Optional)
	case source.ConfigMap != nil:
		c := source.ConfigMap
		addKeys("ConfigMap "+c.Name, must.Get(p.sources.configMap(c.Name, c.Optional)), c.Items, c.Optional)
	case source.ServiceAccountToken != nil && p.sources.Token != nil:
		files[source.ServiceAccountToken.Path] = file{[]byte(must.Get(p.sources.Token(source.ServiceAccountToken))), mode}
	case source.DownwardAPI != nil:
		for _, item := range source.DownwardAPI.Items {
			field := or(item.FieldRef, corev1.ObjectFieldSelector{}).FieldPath
			files[item.Path] = file{[]byte(must.Get(p.field(field))), or(item.Mode, mode)}
		}
	default:
		return fmt.Errorf("the stand-in does not support %v", source)
	}
	return nil
}

// Refresh writes the pod's Secrets and ConfigMaps again, as a kubelet does about once a minute.
func (p *Pod) Refresh() error {
	for _, spec := range p.Manifest.Spec.Volumes {
		if projection := asProjection(spec); projection != nil {
			if err := p.project(p.volumes[spec.Name].path, projection); err != nil {
				return fmt.Errorf("volume %s: %w", spec.Name, err)
			}
		}
	}
	return nil
}

package process

import (
	"testing"

	"github.com/prometheus/procfs"
)

func TestTheMemoryCgroupIsFoundInEveryLayout(t *testing.T) {
	unified := procfs.Cgroup{Path: "/job"}
	memory := procfs.Cgroup{HierarchyID: 4, Controllers: []string{"memory"}, Path: "/pod/job"}
	v2 := &procfs.MountInfo{FSType: "cgroup2", Root: "/", MountPoint: "/unified"}
	v1 := func(root string) *procfs.MountInfo {
		return &procfs.MountInfo{FSType: "cgroup", Root: root, MountPoint: "/memory", SuperOptions: map[string]string{"memory": ""}}
	}

	for name, c := range map[string]struct {
		groups []procfs.Cgroup
		mounts []*procfs.MountInfo
		want   cgroup
	}{
		"version 2":      {[]procfs.Cgroup{unified}, []*procfs.MountInfo{v2}, cgroup{"/unified/job", cgroupV2}},
		"both":           {[]procfs.Cgroup{unified, memory}, []*procfs.MountInfo{v2, v1("/")}, cgroup{"/memory/pod/job", cgroupV1}},
		"in a container": {[]procfs.Cgroup{memory}, []*procfs.MountInfo{v1("/pod/job")}, cgroup{"/memory", cgroupV1}},
		"another's part": {[]procfs.Cgroup{memory}, []*procfs.MountInfo{v1("/other")}, cgroup{}},
	} {
		got, err := findCgroup(c.groups, c.mounts)
		if got != c.want || (err != nil) != (c.want == cgroup{}) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

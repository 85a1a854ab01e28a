#!/bin/sh
# Builds programs of this folder into conformance/bin/clients: build.sh NAME..., where NAME is go-VERSION for an official Go client, python, node, java or cpp.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
bin="$here/../../bin/clients"
protos="$here:$here/../../../crates/wire/proto"
mkdir -p "$bin"
export CGO_ENABLED=0 GOGC="${GOGC:-400}"

# wrapper PROGRAM COMMAND... makes a program of a command; its arguments follow.
wrapper() {
    printf '#!/bin/sh\nexec %s "$@"\n' "$2" >"$bin/$1.new"
    chmod +x "$bin/$1.new"
    mv "$bin/$1.new" "$bin/$1"
}

for program; do
    echo "building the client $program" >&2
    case $program in
        go-*)
            version=${program#go-}
            case $version in 3.3.*) tags=v33 ;; 3.4.*) tags=v34 ;; *) tags= ;; esac
            (cd "$here/go" && GOFLAGS='' go build -buildvcs=false -modfile="$version.mod" -tags="$tags" -ldflags='-s -w' -o "$bin/$program" .)
            ;;
        python)
            [ -x "$bin/venv/bin/python" ] || python3 -m venv "$bin/venv"
            "$bin/venv/bin/pip" install -q --disable-pip-version-check -r "$here/python/requirements.txt"
            wrapper python "env PYTHONPATH='$protos' '$bin/venv/bin/python' '$here/python/main.py'"
            ;;
        node)
            mkdir -p "$bin/node-modules"
            cp "$here/node/package.json" "$bin/node-modules/"
            npm install --silent --prefix "$bin/node-modules"
            wrapper node "env PROTOS='$protos' NODE_PATH='$bin/node-modules/node_modules' node '$here/node/main.js'"
            ;;
        java)
            (cd "$here/java" && mvn -q -B compile)
            wrapper java "java -cp '$here/java/target/classes:$here/java/target/dependency/*' Main"
            ;;
        cpp) "$here/cpp/build.sh" "$protos" "$bin/cpp" ;;
        *) echo "no client: $program" >&2; exit 2 ;;
    esac
done

# shellcheck shell=bash
# What .ci/run and scripts/release-check share. Prints the time of each phase when the script ends.

summary=
trap 'printf "== %d s in total\n%s" "$SECONDS" "$summary"' EXIT

# usage: phase NAME COMMAND...
phase() {
  local name=$1 start=$SECONDS result=passed
  shift
  echo "== $name"
  "$@" < /dev/null || result=FAILED
  printf -v summary '%s%-12s %5d s  %s\n' "$summary" "$name" $((SECONDS - start)) "$result"
  [[ $result == passed ]]
}

# usage: conda_install NAME ARGUMENT...
# Installs packages of conda-forge under XDG_CACHE_HOME once, and puts them first on the PATH.
conda_install() {
  local prefix=${XDG_CACHE_HOME:-$HOME/.cache}/gossip-dev/$1
  if [[ ! -e $prefix/complete ]]; then
    rm -rf "$prefix"
    micromamba create --quiet --yes --prefix "$prefix" --channel conda-forge "${@:2}" || return
    touch "$prefix/complete"
  fi
  PATH=$prefix/bin:$PATH
}

# usage: extended_tests OPTION...
# The profile `ci` of .config/nextest.toml selects CI's share of them.
extended_tests() {
  cargo nextest --version &> /dev/null || conda_install nextest cargo-nextest || return
  scripts/test --extended --profile ci "$@"
}

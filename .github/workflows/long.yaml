name: long
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency: long
jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        run: echo "steps=$(.ci/long-steps)" >>"$GITHUB_OUTPUT"
  # All steps together take longer than one job may.
  step:
    needs: list
    runs-on: ${{ vars.RUNNER || 'ubuntu-24.04' }}
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    steps:
      - uses: actions/checkout@v4
        with:
          # Upgrades are tested from earlier commits.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/tools
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run "$STEP"
        env:
          STEP: ${{ matrix.step }}

name: Prepare the runner
description: Installs Node 26 and grants the permissions that the end-to-end tests need

runs:
  using: composite
  steps:
    - uses: actions/setup-node@v4
      with:
        node-version: 26
        cache: npm
    - name: Allow user namespaces for the guide tests
      shell: bash
      run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
    - name: Allow strace to attach to a running node
      shell: bash
      run: sudo sysctl -w kernel.yama.ptrace_scope=0

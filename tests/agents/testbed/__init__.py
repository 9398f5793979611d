"""What the scripts that run real agents share.

- `hosts`: network namespaces, commands, and waiting for conditions
- `cluster`: agent processes, their logs, and an RPC client
- `ailments`: distant hosts and starved processes
"""

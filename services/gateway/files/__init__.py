"""The gateway's file side: it keeps the files that the chain names, serves them, and fetches them from its peers.

chain ─▶ catalog ─▶ manifests ─▶ replication ─▶ inventory ─▶ public ─▶ peers and users
                                     │              ▲
own services ─▶ private ────────▶ downloads ────────┘
                                     └─▶ sources ─▶ peers, IPFS

The catalog gets CIDs from `events`, its `checkpoint` and the peers' `names`.
"""

apiVersion: v2
name: kvd
description: A replicated key-value store with etcd's v3 API
type: application
version: 0.9.0
appVersion: 0.9.0
kubeVersion: ">=1.23.0-0"
keywords: [etcd, key-value, raft]

apiVersion: v2
name: rollcall
description: Service discovery on Raft, with TLS and enforced access control
type: application
version: 0.2.0
appVersion: 0.2.0
kubeVersion: '>=1.27.0-0'

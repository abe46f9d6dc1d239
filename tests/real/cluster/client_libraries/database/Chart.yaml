apiVersion: v2
name: database
description: A StatefulSet with claims for the default storage class, as charts of databases have.
version: 0.1.0

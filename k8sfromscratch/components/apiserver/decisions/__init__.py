"""The pure rules that several packages of the apiserver need."""

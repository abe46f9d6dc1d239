"""The pods of `pod_test`: their program, their objects and their namespace."""

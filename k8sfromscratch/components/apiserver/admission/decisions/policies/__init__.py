"""ValidatingAdmissionPolicies and MutatingAdmissionPolicies: evaluates them, and checks their expressions."""

// Package failures makes real programs fail in many ways, and checks that muster why names the cause and the rank at
// fault, or admits that it does not know. The kinds that need PyTorch or Open MPI have the full build tag.
package failures

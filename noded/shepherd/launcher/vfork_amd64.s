#include "go_asm.h"
#include "textflag.h"

#define SYS_exit	60
#define SYS_clone3	435

// func vfork(args *cloneArgs, calls *childCall) int64
TEXT ·vfork(SB),NOSPLIT,$0-24
	CALL	runtime·entersyscall(SB)
	MOVQ	args+0(FP), DI
	MOVQ	$cloneArgs__size, SI
	MOVQ	calls+8(FP), BX
	MOVQ	$SYS_clone3, AX
	SYSCALL
	TESTQ	AX, AX
	JEQ	child
	MOVQ	AX, ret+16(FP)
	CALL	runtime·exitsyscall(SB)
	RET

	// The child shares the parent's stack and must not touch it. It executes the childCall
	// array in BX until execve succeeds or a call fails.
child:
	MOVQ	childCall_number(BX), AX
	MOVQ	(childCall_args+0)(BX), DI
	MOVQ	(childCall_args+8)(BX), SI
	MOVQ	(childCall_args+16)(BX), DX
	SYSCALL
	TESTQ	AX, AX
	JLT	failed
	ADDQ	$childCall__size, BX
	JMP	child

failed:
	NEGQ	AX
	MOVQ	AX, childCall_errno(BX)
exit:
	MOVQ	$127, DI
	MOVQ	$SYS_exit, AX
	SYSCALL
	JMP	exit

#include "funcdata.h"
#include "textflag.h"

// func vfork(trap, a1, a2, a3 uintptr, p *childPlan) int64
TEXT ·vfork(SB),NOSPLIT,$8-48
	NO_LOCAL_POINTERS
	CALL	runtime·entersyscall(SB)
	MOVQ	trap+0(FP), AX
	MOVQ	a1+8(FP), DI
	MOVQ	a2+16(FP), SI
	MOVQ	a3+24(FP), DX
	SYSCALL
	TESTQ	AX, AX
	JEQ	child
	MOVQ	AX, ret+40(FP)
	CALL	runtime·exitsyscall(SB)
	RET

child:
	MOVQ	p+32(FP), AX
	MOVQ	AX, 0(SP)
	CALL	·runChild(SB)
	UNDEF

// func exitHandler() uint64
TEXT ·exitHandler(SB),NOSPLIT,$0-8
	LEAQ	exitOnSignal<>(SB), AX
	MOVQ	AX, ret+0(FP)
	RET

// The kernel passes the signal's number in DI.
TEXT exitOnSignal<>(SB),NOSPLIT|NOFRAME,$0
	ADDQ	$128, DI
	MOVQ	$60, AX // SYS_exit
	SYSCALL
	UNDEF

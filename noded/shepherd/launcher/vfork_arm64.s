#include "funcdata.h"
#include "textflag.h"

// func vfork(trap, a1, a2, a3 uintptr, p *childPlan) int64
TEXT ·vfork(SB),NOSPLIT,$16-48
	NO_LOCAL_POINTERS
	CALL	runtime·entersyscall(SB)
	MOVD	trap+0(FP), R8
	MOVD	a1+8(FP), R0
	MOVD	a2+16(FP), R1
	MOVD	a3+24(FP), R2
	SVC
	CBZ	R0, child
	MOVD	R0, ret+40(FP)
	CALL	runtime·exitsyscall(SB)
	RET

child:
	MOVD	p+32(FP), R0
	MOVD	R0, 8(RSP)
	CALL	·runChild(SB)
	UNDEF

// func exitHandler() uint64
TEXT ·exitHandler(SB),NOSPLIT,$0-8
	MOVD	$exitOnSignal<>(SB), R0
	MOVD	R0, ret+0(FP)
	RET

// The kernel passes the signal's number in R0.
TEXT exitOnSignal<>(SB),NOSPLIT|NOFRAME,$0
	ADD	$128, R0
	MOVD	$93, R8 // SYS_exit
	SVC
	UNDEF

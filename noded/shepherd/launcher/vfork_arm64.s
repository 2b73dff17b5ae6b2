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

/** The status that the driver reports to its node. */
import type { Member } from './core/member.ts';
import type { MemberTable } from './members.ts';
import type { DriverStatus, RefusedFrames } from './transport/thread-messages.ts';

export function driverStatus(
  state: Readonly<Member>,
  memberId: number,
  members: MemberTable,
  refusedFrames: RefusedFrames,
): DriverStatus {
  const { role, term, leader, isLearner, log, succession } = state;
  const shown = role === 'pre-candidate' ? 'candidate' : role;
  return {
    role: shown === 'follower' && isLearner ? 'learner' : shown,
    term,
    leaderId: leader === 0 ? null : leader,
    memberId,
    commitIndex: log.committed,
    members: members.list,
    expelled: members.expelled,
    reach: members.reach,
    refusedFrames,
    ...(role === 'leader' && succession !== null && { succession }),
  };
}

/** Whether `status` differs enough to be reported. A new commit index alone does not. */
export function isNews(previous: DriverStatus, status: DriverStatus): boolean {
  return (
    status.role !== previous.role ||
    status.term !== previous.term ||
    status.leaderId !== previous.leaderId ||
    status.members !== previous.members ||
    status.reach !== previous.reach ||
    status.refusedFrames !== previous.refusedFrames
  );
}

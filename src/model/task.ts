/** A task and its status. */
import type { NodeId, ServiceId, TaskId } from './ids.ts';
import type { PodMetadata } from './kubernetes/pod-metadata.ts';
import type { Meta } from './meta.ts';
import type { NetworkAttachment } from './network/attachments.ts';
import type { Preemptor } from './placement/priority.ts';
import type { MemberStatus } from './pod.ts';
import type { PortFault } from './routes/port-faults.ts';
import type { TaskEndpointSpec } from './routes/task-ports.ts';
import type { Annotations, PortConfig, PortProtocol, TaskSpec } from './spec.ts';
import type { EvictionCode, Stored, TaskError, TaskMessage } from './status/codes.ts';
import type { TaskOrigin } from './status/task-origin.ts';
import type { DesiredState, TaskState } from './task-state.ts';

/** The updater's state for a task that it created. Times are the leader's, in wall-clock milliseconds. */
export interface TaskUpdateMark {
  /** `updateStatus.startedAt` of the update that created the task. */
  readonly startedAt: number;
  /** When the task was first seen running and healthy. */
  readonly runningAt?: number;
  /** In a safe update, when the task was first seen late for its health check or its routed ports. */
  readonly lateAt?: number;
  /** When the task was counted as a failure of the update. */
  readonly failedAt?: number;
}

/** Restarts of a slot under one spec version, carried from each task to its replacement. */
export interface RestartHistory {
  readonly count: number;
  /** Times of the newest restarts; kept only where the policy has a window. */
  readonly times: readonly number[];
  /** Restarts in a row without a long run between them; kept only where the delay grows. */
  readonly streak?: number;
}

/** A port of one task as reached on its node. */
export interface PortMapping {
  readonly protocol: PortProtocol;
  readonly targetPort: number;
  /** Port on the node's address. */
  readonly hostPort: number;
}

export interface ContainerPath {
  readonly path: string;
  /** Absent for the main container. */
  readonly sidecar?: string;
}

export interface ContainerStatus {
  readonly containerId: string;
  readonly pid: number;
  readonly exitCode?: number;
  /** In a project, its host name once it has started. Nodes before feature level 9 report none. */
  readonly hostname?: string;
  /** It mounts anonymous volumes that the next task of its slot takes over. */
  readonly hasLastingVolumes?: true;
  /** Each `VOLUME` of its image, or of a sidecar's, at which the spec mounts nothing. */
  readonly imageVolumes?: readonly ContainerPath[];
  /** The short pause of a backup is not reported. */
  readonly paused?: true;
  /** Somebody has paused it on the engine, and not through swarmd. From feature level 10. */
  readonly isPauseUnasked?: true;
}

export interface TaskStatus {
  readonly state: TaskState;
  /** Wall-clock milliseconds of the observation (the observer's clock). */
  readonly at: number;
  /** Why the task is in this state, for people. Programs use the task's conditions instead. */
  readonly message: string;
  /** What `message` means, if it says more than the state. Read it with status/task-codes.ts. */
  readonly messageCode?: Stored<TaskMessage>;
  /** What went wrong; empty when nothing did. */
  readonly error: string;
  /** What `error` means. Read it with status/task-codes.ts. */
  readonly errorCode?: Stored<TaskError>;
  readonly container?: ContainerStatus;
  /** Each container of a task whose containers restart in place, init containers included. */
  readonly members?: readonly MemberStatus[];
  /** The task's ports on its node's own address (process runtime, host-mode ports, network mode `host-ports`). */
  readonly ports?: readonly PortMapping[];
  /** When a project's container started, or any that was removed unseen, by its node's clock. From feature level 9. */
  readonly startedAt?: number;
  /** The first ports that a project's container or its image exposes, as `80/tcp`. From feature level 9. */
  readonly exposedPorts?: readonly string[];
  /** False while its health check is starting or failing. Absent if it has none, which counts as healthy. */
  readonly healthy?: boolean;
  /** Why routers cannot reach it. It needs no feature level: older managers store a status whole. */
  readonly portFaults?: readonly PortFault[];
  /** Only while pending: the node whose room is kept for the task until others have stopped there. */
  readonly nominatedNodeId?: NodeId;
  /** Only in a node's report, which is then about the task's `prepull`. */
  readonly isPrepull?: true;
}

export interface Task {
  readonly id: TaskId;
  readonly meta: Meta;
  readonly serviceId: ServiceId;
  /** The service's name and labels when the task was created. */
  readonly serviceAnnotations: Annotations;
  /** 1.. for replicated services, 0 for global ones. */
  readonly slot: number;
  /** '' until assigned; preset for global services. */
  readonly nodeId: NodeId | '';
  readonly spec: TaskSpec;
  readonly specVersion: number;
  /** The revision that its stack had when the task was created. From feature level 10. */
  readonly revision?: number;
  readonly status: TaskStatus;
  readonly desiredState: DesiredState;
  /** The task's allocated address and its DNS aliases on each network. */
  readonly networks: readonly (NetworkAttachment & { readonly aliases: readonly string[] })[];
  /** The service's published ports when the task was allocated, and its routed ports, which have no published number. */
  readonly endpointPorts: readonly PortConfig[];
  /** Generic resources claimed by the scheduler. */
  readonly genericResources?: Readonly<Record<string, number>>;
  /** The names of the claimed generic resources, if the node names them. */
  readonly genericNames?: Readonly<Record<string, readonly string[]>>;
  /** The tasks that `spec.shares` refers to, set by the scheduler together with the node. */
  readonly providers?: readonly { readonly service: string; readonly taskId: TaskId }[];
  readonly jobIteration?: number;
  /**
   * Set on a replacement task. Its desired state stays `ready` until `notBefore` has passed and `afterTask` has ended
   * (waiting at most 1 minute for that, plus the drain time of its routes).
   */
  readonly delayedStart?: { readonly notBefore: number; readonly afterTask: TaskId };
  /** The service's endpoint spec when the task was created. */
  readonly endpointSpec?: TaskEndpointSpec;
  /** Restarts of this slot so far, where the restart policy limits them or its delay grows. */
  readonly restarts?: RestartHistory;
  /** Set if the task ended and its restart policy does not replace it. It keeps its slot. */
  readonly finished?: boolean;
  /** Set while the task's container waits for the next task of its slot. */
  readonly kept?: boolean;
  /** Set on a task created by rebalancing: the task of its slot that stops once this one is up. */
  readonly movedFrom?: TaskId;
  /** Set on a task created by the updater. */
  readonly update?: TaskUpdateMark;
  /** Set on a replacement whose cause no other field shows. */
  readonly origin?: TaskOrigin;
  /** The host name of its slot, where the spec has none. Absent before feature level 9. */
  readonly hostname?: string;
  /** The host name that the leader has read from its container, on a node that is too old to report it. */
  readonly foundHostname?: string;
  /** What clients of Kubernetes' API have set on this one pod. Selector services see its labels. */
  readonly podMetadata?: PodMetadata;
  /** The ordinal of slot 1. Absent: 0. */
  readonly firstOrdinal?: number;
  /** The first task of its slot under ordered identity: its desired state stays `ready` until the lower slots are ready. */
  readonly awaitsTurn?: true;
  /** Set on a task that was stopped to make room for one of higher priority. */
  readonly preemptedBy?: Preemptor;
  /** Why its node no longer suits it. Once the task has stopped, the node reports it as rejected with this error. */
  readonly eviction?: string;
  /** What `eviction` means. From feature level 10. */
  readonly evictionCode?: EvictionCode;
  /** When a user removed it, by the leader's clock. Its record stays as history. */
  readonly removedAt?: number;
  /** The ids of the secrets that its live directories had earlier, which its output may still quote. */
  readonly formerSecrets?: readonly string[];
  /** When its `taskDeadlineMs` began, by the leader's clock. */
  readonly activeSince?: number;
  /**
   * What came of the last time that its node was down. `recallable`: it is replaced, but its node is not told
   * so yet. `dormant`: the same, and it gets no traffic in any case. `over`: the node returned in time.
   */
  readonly outage?: 'waiting' | 'recallable' | 'dormant' | 'given-up' | 'over';
  /** Set on a successor that gets its place only once a ready task has stopped: the node that pulls its images first. */
  readonly prepull?: {
    readonly nodeId: NodeId;
    /** The leader's time of the request, or of the last progress. */
    readonly at: number;
    readonly isDone: boolean;
    /** Set if the task itself runs, and this operation moves its volumes to that node. */
    readonly operationId?: string;
    /** Why such a pull failed. */
    readonly error?: string;
  };
}

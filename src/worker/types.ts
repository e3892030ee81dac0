/**
 * Ports of the worker: what it needs from runtimes and networks, and what it tells the rest of the node.
 *
 * Invariants: every runtime call is idempotent by task id; nothing a runtime made is forgotten: `list` finds it
 * again after a daemon restart.
 */
import type { RuntimeKind } from '../model/spec.ts';
import type { AssignedNetwork, EndpointRecord, ServiceRecord } from '../model/session/messages.ts';
import type { ContainerStatus, NodeDescription, PortMapping, Task } from '../model/objects.ts';
import type { TaskId } from '../model/ids.ts';
import type { ChannelPurpose, LogBatch, LogRequest, TaskChannel, TaskStats } from '../model/task-io.ts';
import type { Observation } from './core/local-task.ts';

/** What the cluster needs on its nodes, for running tasks and for rollbacks. */
export interface Needs {
  readonly images: ReadonlySet<string>;
  readonly services: ReadonlySet<string>;
  /** The tasks assigned to this node. */
  readonly tasks: ReadonlySet<string>;
}

/** The containers of a pod by name. Each of them carries it. */
export interface PodShape {
  readonly taskId: TaskId;
  readonly init: readonly string[];
  readonly sidecars: readonly string[];
  /** Those of `init` that stay as sidecars; absent: none. */
  readonly early?: readonly string[];
}

/** Which container of which pod. The main one has the name ''. */
export interface PodPlace {
  readonly shape: PodShape;
  readonly name: string;
  /** Of a main container that is not made first: paths of the volumes that it has in common with the one that is. */
  readonly sharedPaths?: readonly string[];
}

/** What a runtime knows of one task it holds something for. */
export interface RuntimeTaskState extends Pick<Observation, 'reason' | 'needs' | 'waitsFor' | 'main'> {
  readonly taskId: TaskId;
  readonly phase: 'created' | 'running' | 'exited';
  readonly container: ContainerStatus;
  readonly ports: readonly PortMapping[];
  /** Running: names of the engine's networks that it is on. Absent: not known, or not the runtime's matter. */
  readonly networks?: readonly string[];
  /** Absent: no health check. */
  readonly health?: 'starting' | 'healthy' | 'unhealthy';
  /** Exited: why, in words (OOM kill, signal); empty when there is nothing to add to the exit code. */
  readonly error: string;
  /** A remark for the task's status message, such as a limit this host cannot enforce. */
  readonly note?: string;
  readonly finishedAtMs?: number;
  /** Of a container of a pod: what it was made with, and the names of its volumes by their path in it. */
  readonly pod?: { readonly shape: PodShape; readonly volumes: ReadonlyMap<string, string> };
}

/** Files and networking a task gets from the node. */
export interface TaskSetup {
  readonly networking: TaskNetworking;
  /** File content by secret or config id. */
  readonly secrets: ReadonlyMap<string, Uint8Array>;
  readonly configs: ReadonlyMap<string, Uint8Array>;
  /** host name and address of this node, for the process runtime's environment. */
  readonly nodeAddress: string;
  readonly hostname: string;
  /** The task stands for one container of a pod. */
  readonly pod?: PodPlace;
  /** Volumes that take the place of anonymous ones, by their path. */
  readonly sharedVolumes?: ReadonlyMap<string, string>;
}

/** What a runtime opens channels for; a connection to a port is made by the worker itself. */
export type TaskPurpose = Exclude<ChannelPurpose, { readonly kind: 'dial' }>;

export interface TaskAddress {
  readonly host: string;
  readonly port: number;
}

/**
 * One way to run tasks. Errors are SwarmdErrors. UNAVAILABLE, TIMEOUT, RESOURCE_EXHAUSTED and CONFLICT may be
 * tried again, others cannot be helped by it; `details.waits: true` marks an outage of the runtime itself, which
 * says nothing about the task and is waited out without limit.
 */
export interface Runtime {
  readonly kind: RuntimeKind;
  /**
   * Fetches what is missing (the image), which may take hours; `onProgress` hears in words how far it is.
   * `registryAuth`: as engines take it in `X-Registry-Auth`.
   */
  prepare(
    task: Task,
    signal: AbortSignal,
    registryAuth?: string,
    onProgress?: (text: string) => void,
  ): Promise<void>;
  /** Makes the container or process folder, not started. */
  create(task: Task, setup: TaskSetup, signal: AbortSignal): Promise<void>;
  start(taskId: TaskId, signal: AbortSignal): Promise<void>;
  /** Puts a running task on those of its networks that `names` says; where it is on one already, that is success. */
  join?(
    taskId: TaskId,
    networking: TaskNetworking,
    names: readonly string[],
    signal: AbortSignal,
  ): Promise<void>;
  /** Stop signal, grace, SIGKILL as given at create. Returns once it is dead; nothing there is success. */
  stop(taskId: TaskId, signal: AbortSignal): Promise<void>;
  /** Removes what is held for the task, killing what still runs; nothing there is success. */
  remove(taskId: TaskId, signal: AbortSignal): Promise<void>;
  inspect(taskId: TaskId, signal: AbortSignal): Promise<RuntimeTaskState | null>;
  /** Everything this runtime holds for this node, running or not. */
  list(signal: AbortSignal): Promise<RuntimeTaskState[]>;
  /** Calls back with a task id whenever its state may have changed. */
  onEvent(listener: (taskId: TaskId) => void): void;
  /**
   * Calls back when a task's container has exited and `inspect` has not confirmed it, as during an outage of the runtime.
   * `restored`: the containers of tasks that were running when the last worker stopped.
   */
  watchExits?(restored: ReadonlyMap<TaskId, ContainerStatus>, listener: (taskId: TaskId) => void): void;
  /** A task's output in batches; each begins where the position before it says. */
  logs(request: LogRequest, signal: AbortSignal): AsyncIterable<LogBatch>;
  /** Opens a channel to a task that runs; files can also be copied out of one that has ended. */
  open(taskId: TaskId, purpose: TaskPurpose, signal: AbortSignal): Promise<TaskChannel>;
  /** Where this node reaches a TCP port of a running task. */
  addressOf(taskId: TaskId, port: number, signal: AbortSignal): Promise<TaskAddress>;
  /** What a running task uses; null when it does not run. */
  stats(taskId: TaskId, signal: AbortSignal): Promise<TaskStats | null>;
  /** Facts for the node description; null while the runtime cannot be reached. */
  describe(signal: AbortSignal): Promise<Partial<NodeDescription> | null>;
  /** Removes what is left of earlier tasks and that nothing needs. Asked now and then, off the way of any task. */
  collectGarbage?(needs: Needs, signal: AbortSignal): Promise<void>;
  close(): Promise<void>;
}

/** How a task is attached to its networks on this node. */
export interface TaskNetworking {
  /** Engine networks with the task's address on each (no prefix), in order; empty: the engine's default. */
  readonly attachments: readonly {
    readonly engineNetwork: string;
    readonly address: string;
    /** The IPv6 side on a dual-stack network. */
    readonly address6?: string;
    readonly mac?: string;
    readonly aliases: readonly string[];
    readonly driverOptions?: Readonly<Record<string, string>>;
  }[];
  readonly dnsServers: readonly string[];
  /** Resolver options for the engine, instead of the service's and the host's. */
  readonly dnsOptions?: readonly string[];
  /** Content of a file to mount over the engine's /etc/resolv.conf. */
  readonly resolvConf?: string;
  /** The host-ports rung: publish every endpoint port on the node's address. */
  readonly publishOnNode: boolean;
  /** A task without an engine is connected by the worker itself; absent: it uses the node's network. */
  readonly namespace?: TaskNamespace;
}

/** The devices of a process task in a network namespace of its own. Addresses have their prefix length. */
export interface TaskNamespace {
  readonly links: readonly {
    readonly bridge: string;
    readonly address: string;
    readonly address6?: string;
    readonly mac: string;
    readonly mtu: number;
    /** The way to everywhere else; one link at most has it. */
    readonly gateway?: string;
  }[];
  readonly dnsServers: readonly string[];
  /** Content of its /etc/resolv.conf; absent: only `dnsServers`. */
  readonly resolvConf?: string;
}

/** Makes task networks on this node (implemented in src/network). */
export interface TaskNetworkProvider {
  /** Makes the networks of the task; idempotent. */
  prepare(
    task: Task,
    networks: ReadonlyMap<string, AssignedNetwork>,
    signal: AbortSignal,
  ): Promise<TaskNetworking>;
  /** Creates again what other programs have removed. Never rejects. */
  reconcile?(): Promise<void>;
}

/** The routing part of the assignments, given to DNS, ingress and network after every change. */
export interface RoutingState {
  readonly networks: ReadonlyMap<string, AssignedNetwork>;
  readonly services: ReadonlyMap<string, ServiceRecord>;
  readonly endpoints: ReadonlyMap<string, EndpointRecord>;
}

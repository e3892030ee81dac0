/** The replicated objects of stacks. Services, networks, secrets and configs belong to a stack by their label. */
import type { Caller } from '../access/caller.ts';
import type { KubernetesObject } from '../kubernetes/objects.ts';
import type { Meta } from '../meta.ts';
import type { SavedStack } from './backups.ts';
import type { ConfigSpec, NetworkSpec, ServiceSpec } from '../spec.ts';
import type { PasswordField, StackDefinition, StackPackage } from './definition.ts';

export interface Stack {
  /** The stack's name. */
  readonly id: string;
  readonly meta: Meta;
  /** The number of the current revision. */
  readonly revision: number;
  /** Set by a deployment that is rolled back as a whole if one of its services fails. */
  readonly atomic?: AtomicDeployment;
  /** Marks of the checkouts that took the stack's name from their files, the latest first. Since feature level 10. */
  readonly checkouts?: readonly string[];
  /** Where the last `up` had its files from. Since feature level 10. */
  readonly deployedFrom?: DeployedFrom;
  /** The settings that have a password or once had one, the latest first. Since feature level 10. */
  readonly passwordFields?: readonly PasswordField[];
  /** Set once it has had Kubernetes workloads, and so its default `reach`. */
  readonly isReachGiven?: true;
  /**
   * The keys of its StatefulSets and claims that have no object, which name their volumes, by `KIND/NAME/NAMESPACE`. A claim
   * that had a PersistentVolume has ''.
   */
  readonly formerKeys?: readonly (readonly [id: string, key: string])[];
}

/** The origin of a deployment's files (ADR 174). What is absent is unknown. */
export interface DeployedFrom {
  /** Its URL, without credentials. */
  readonly repository?: string;
  /** Both are empty for the default branch. */
  readonly ref?: { readonly branch: string; readonly tag: string };
  /** Paths from the repository's root, or else from the project's directory. */
  readonly composeFiles?: readonly string[];
  /** The files of `--env-file`. The default, `.env`, is an empty list. */
  readonly envFiles?: readonly string[];
  /** The names of the variables that the files took from `.env`. */
  readonly dotEnv?: readonly string[];
  /** The names of the variables that the files took from the shell. */
  readonly shell?: readonly string[];
  /** A hash of the host's name and the project's directory. */
  readonly directory?: string;
}

/** What a service runs. The image of a build is absent, because its name says nothing. */
export interface Program {
  readonly service: string;
  readonly image?: string;
  /** A hash, because a command may contain a password. */
  readonly command: string;
}

/** What the volumes of a removed stack remember of it. */
export interface FormerOrigin extends DeployedFrom {
  readonly services: readonly Program[];
  /** `NAME=MARK` for its secrets, and for its variables that looked like passwords. */
  readonly credentials: readonly string[];
  /** What it followed in its repository. As in a source, an empty list means the default files. */
  readonly followed?: DeployedFrom;
}

/** How a service has a volume or a directory. */
export interface DataUse {
  /** The paths in its containers. */
  readonly targets: readonly string[];
  /** By target, where it mounts only a part of a declared volume. */
  readonly subpaths?: Readonly<Record<string, string>>;
  readonly image: string;
  /** A mark of its command, without the options of the image's own program or of a subcommand. */
  readonly command: string;
  /** A mark of the paths in its variables and its command. */
  readonly paths: string;
}

export interface AtomicDeployment {
  readonly revision: number;
  /** The revision that a failure returns to; 0 if no service ran before. */
  readonly previous: number;
  readonly state: 'watching' | 'succeeded' | 'rolled-back' | 'rollback-failed';
  /** When services that are not up count as failed, by the leader's wall clock. */
  readonly deadline: number;
  /** Which service failed, and why. */
  readonly message: string;
  /** The warnings of its rollback, with which `message` ends. Absent before 0.5.0. */
  readonly warnings?: readonly string[];
  /**
   * Set for the commits of a project, which are atomic by default (ADR 158). Slow starters get the time that
   * `up` gives them, a first deployment is not removed, and what may have migrated data is not rolled back.
   */
  readonly isLenient?: true;
  /** The non-admin who deployed, and whose rights the rollback has. */
  readonly by?: Caller;
}

/** Why a revision was made. `adopted` records what ran before a deployment if no revision had it. */
export type RevisionCause = 'deploy' | 'rollback' | 'adopted' | 'auto-update';

/** One deployment of a stack. Revisions never change; the oldest are removed. */
export interface StackRevision {
  /** `STACK/NUMBER`. */
  readonly id: string;
  readonly meta: Meta;
  readonly stack: string;
  /** Starts at 1. */
  readonly number: number;
  readonly cause: RevisionCause;
  /** One line for the history, such as a commit or the reason for a rollback. */
  readonly note: string;
  /** Everything that the stack had after this deployment. No API method returns the payloads of its secrets. */
  readonly definition: StackDefinition;
}

/** A revision as the managers store it. Its lists hold ids: of parts, or of secrets and configs that still exist. */
export interface StoredRevision
  extends Omit<StackRevision, 'definition'>,
    Required<Pick<StackDefinition, 'external' | 'versioned' | 'origins'>> {
  readonly services: readonly string[];
  readonly networks: readonly string[];
  readonly secrets: readonly string[];
  readonly configs: readonly string[];
  readonly package?: string;
  readonly kubernetesObjects?: readonly string[];
  /**
   * Set by a write through the Kubernetes API, from feature level 9: the ids of its pages, with '' for an
   * empty page. Only they list its services, secrets, configs and objects, so read those with `listIn`.
   */
  readonly pages?: readonly string[];
  /** Set with `pages`. The revision lacks what others changed after this log index, even before its commit. */
  readonly plannedAtIndex?: number;
  /** `compose run` made it, so no rollback returns to it. Since feature level 10. */
  readonly isForRun?: true;
  /** The services whose update to the revision before this one had failed. Since feature level 10. */
  readonly failedBefore?: readonly string[];
  /** Set on the revision of a backup. It is in no history, and has the credentials of all its services. */
  readonly backup?: SavedStack;
  /** The registry credentials of the services that this deployment removed, by service name and registry. */
  readonly credentials?: Readonly<Record<string, Readonly<Record<string, string>>>>;
}

/** A spec that revisions of one stack share. That of a removed secret or config has the id of that object. */
export interface RevisionPart {
  readonly id: string;
  readonly meta: Meta;
  readonly spec: ServiceSpec | NetworkSpec | ConfigSpec | StackPackage | ObjectPart | RevisionPage;
}

export type RevisionList = 'services' | 'networks' | 'secrets' | 'configs' | 'kubernetesObjects';

/** Some services and objects of a revision, with what those services use (ADR 167). */
export interface RevisionPage extends Pick<StoredRevision, RevisionList | 'external'> {
  /** Its number. */
  readonly name: string;
}

/** An object of Kubernetes in a revision. */
export interface ObjectPart {
  /** The object's id. */
  readonly name: string;
  readonly object: Omit<
    KubernetesObject,
    'id' | 'meta' | 'uid' | 'generation' | 'documentVersion' | 'templates'
  >;
}

/** Some actions of a change that is too large for one log entry. They take effect with its `switch` action. */
export interface StagedChunk {
  readonly id: string;
  readonly meta: Meta;
  readonly actions: readonly unknown[];
  /** Their encoded size. */
  readonly bytes: number;
}

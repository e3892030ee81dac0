/** The methods of what services use: networks, secrets, configs and images. */
import { LEVEL_0_3, LEVEL_0_5 } from '../../base/feature-level.ts';
import type { Keyed } from './views.ts';
import type { AtTime } from '../history/at-time.ts';
import type { PushedBuild } from '../images/messages.ts';
import type { NamedImage } from '../images/resolve.ts';
import type { ArchivePiece, BuildProgress, BuildSession, UploadedBuilds } from '../images/uploads.ts';
import type { ImageView } from '../images/objects.ts';
import type { Network, Secret, Config } from '../objects.ts';
import type { ReferenceKind, References } from '../resource-api.ts';
import type { NetworkSpec, SecretSpec, Labels, ConfigSpec, Placement } from '../spec.ts';
import { about, onDaemon, onLeader, onManager } from './contract.ts';
import type { EndpointOptions } from '../network/attachments.ts';

export const resourceContracts = {
  ...about('network', {
    'network.create': onLeader<{ spec: NetworkSpec } & Keyed, Network>('deployer', 'change', {
      locks: 'all',
      retriedBy: 'client',
    }),
    'network.list': onManager<{ stack: string | null } & AtTime, Network[]>('viewer', 'read', {
      readsPast: true,
    }),
    'network.inspect': onManager<{ ref: string } & AtTime, Network>('viewer', 'read', { readsPast: true }),
    'network.remove': onLeader<{ ref: string } & Keyed, null>('deployer', 'change', {
      locks: 'all',
      retriedBy: 'client',
      inDashboard: true,
    }),
    /** Attaches a standalone container (by id) on `node` (a ref) to an attachable network. */
    'network.connect': onLeader<
      {
        ref: string;
        node: string;
        container: string;
        address: string | null;
        names?: readonly string[];
        nameservers?: readonly string[];
        options?: EndpointOptions;
      },
      null
    >('admin', 'change', { locks: 'containers' }),
    'network.disconnect': onLeader<{ ref: string; node: string; container: string }, null>(
      'admin',
      'change',
      { locks: 'containers' },
    ),
  }),

  ...about('secret', {
    'secret.create': onLeader<{ spec: SecretSpec } & Keyed, Secret>('deployer', 'change', {
      locks: 'all',
      retriedBy: 'client',
      inDashboard: true,
    }),
    'secret.list': onManager<{ stack: string | null }, Secret[]>('deployer', 'read'),
    'secret.inspect': onManager<{ ref: string }, Secret>('deployer', 'read'),
    /** Updates the labels. The payload is immutable: `data` (base64), if given, must equal it. */
    'secret.update': onLeader<
      { ref: string; version: number; labels: Labels; data: string | null } & Keyed,
      Secret
    >('deployer', 'change', { locks: 'all', retriedBy: 'client' }),
    'secret.remove': onLeader<{ ref: string } & Keyed, null>('deployer', 'change', {
      locks: 'all',
      retriedBy: 'client',
      inDashboard: true,
    }),
  }),

  ...about('config', {
    'config.create': onLeader<{ spec: ConfigSpec } & Keyed, Config>('deployer', 'change', {
      locks: 'all',
      retriedBy: 'client',
      inDashboard: true,
    }),
    /** `data: false` omits the payloads, which can total hundreds of megabytes. */
    'config.list': onManager<{ stack: string | null; data?: boolean }, Config[]>('viewer', 'read'),
    'config.inspect': onManager<{ ref: string }, Config>('viewer', 'read'),
    /** Updates the labels. The payload is immutable: `data` (base64), if given, must equal it. */
    'config.update': onLeader<
      { ref: string; version: number; labels: Labels; data: string | null } & Keyed,
      Config
    >('deployer', 'change', { locks: 'all', retriedBy: 'client' }),
    'config.remove': onLeader<{ ref: string } & Keyed, null>('deployer', 'change', {
      locks: 'all',
      retriedBy: 'client',
      inDashboard: true,
    }),
  }),

  ...about('reference', {
    /** Unused objects are omitted. */
    'reference.list': onManager<{ kind: ReferenceKind; withRollbacks?: boolean } & AtTime, References[]>(
      'viewer',
      'read',
      {
        readsPast: true,
      },
    ),
  }),

  ...about('image', {
    /** Makes an image of this manager's engine a cluster image, and gives it its name there. */
    'image.push': onDaemon<{ image: string; build?: PushedBuild }, ImageView>('admin', 'change', {
      audit: 'before',
    }),
    /** Makes an image of any node's engine a cluster image without a name. */
    'image.share': onLeader<{ image: string; node: string }, ImageView>('admin', 'change', {
      locks: 'none',
      audit: 'before',
      level: [LEVEL_0_3, "sharing a node's image"],
    }),
    /** Needs the grant `build`. The images get their names only within the stack. */
    'image.build': onLeader<UploadedBuilds, readonly NamedImage[]>('deployer', 'change', {
      locks: 'none',
      audit: 'before',
      isLarge: true,
      level: [LEVEL_0_5, 'building without the role admin'],
    }),
    'image.feed': onLeader<BuildSession & { piece?: ArchivePiece }, BuildProgress>('deployer', 'read', {
      isLarge: true,
    }),
    /** A deployer also gets those that `include` names, since it may run them. */
    'image.list': onManager<{ include?: readonly string[] }, ImageView[]>('viewer', 'read'),
    /** `ref` is a name, a reference, or a digest or its prefix. */
    'image.inspect': onManager<{ ref: string }, ImageView>('viewer', 'read'),
    /** Returns the image with its digest, or unchanged if no registry applies or the lookup fails with `problem`. */
    'image.lookup': onLeader<
      { image: string; stack?: string; registryAuth?: string },
      {
        image: string;
        platforms?: Placement['platforms'];
        problem?: string;
        /** Only with `stack`: the registry refuses or lacks the image, and neither the stack nor a node has or reaches it. */
        isLacking?: true;
      }
    >('deployer', 'read'),
    /** Removes a name, and the image if it has no other and nothing needs it. Returns the image if it stays. */
    'image.untag': onLeader<{ ref: string }, ImageView | null>('admin', 'change', { locks: 'none' }),
  }),
};

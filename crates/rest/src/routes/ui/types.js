// The fields of the REST responses that the UI uses. Only type checkers read this file.

/**
 * @typedef {object} Quorum The responding node's own state, from `GET /quorum`.
 * @property {string} clusterId
 * @property {string} incarnation
 * @property {number} nodeId
 * @property {string} state
 * @property {number | null} leaderId
 * @property {number} term
 * @property {number} commitIndex
 * @property {number} appliedIndex
 * @property {string[]} alarms
 * @property {{index: number, healthy: boolean, error?: string}} projection
 * @property {{sizeBytes: number, availableBytes: number}} [disk]
 */

/**
 * @typedef {object} Health The controller's verdict, from `GET /quorum/health`.
 * @property {number | null} controllerId
 * @property {boolean} fromController
 * @property {"HEALTHY" | "DEGRADED" | "UNAVAILABLE" | "UNKNOWN"} status
 * @property {number} voters
 * @property {number | null} failuresTolerated
 * @property {string[]} problems
 * @property {number} featureLevel
 * @property {Member[]} members
 */

/**
 * @typedef {object} Member
 * @property {number} id
 * @property {boolean} isVoter
 * @property {string} state
 * @property {string | null} url
 * @property {number | null} lag
 * @property {string | null} version
 * @property {number | null} certificateExpiresAt
 */

/** @typedef {{quorum: Quorum, health: Health}} Status */

/**
 * @typedef {{kind: string, subject: string | null, advice: string | null, message: string,
 *   command: string, isCritical: boolean}} Finding
 * @typedef {Record<"problems" | "warnings" | "notes", Finding[]>} Findings
 * @typedef {Findings & {healthy: boolean, headline: string}} ClusterHealth From `GET /health`.
 */

/**
 * @typedef {object} BrokerHealth
 * @property {number[]} [demotedBrokers]
 * @property {LogDirectory[]} [logDirectories]
 * @property {Quarantine[]} [quarantines]
 * @property {Finding[]} problems
 * @property {Finding[]} warnings
 */

/** @typedef {{brokerId: number, isAutomatic: boolean, reason: string, sinceMs: number}} Quarantine */

/**
 * @typedef {object} LogDirectory
 * @property {number} brokerId
 * @property {string | null} id
 * @property {string | null} path
 * @property {boolean} isOffline
 * @property {number} offlineReplicas
 * @property {number | null} percentUsed
 */

/**
 * @typedef {object} Counts
 * @property {number} offlinePartitions
 * @property {number} underMinIsrPartitions
 * @property {number} underReplicatedPartitions
 * @property {number} reassigningPartitions
 */

/**
 * @typedef {object} TopicFields
 * @property {string} topicName
 * @property {string} topicId
 * @property {number} numPartitions
 * @property {number} replicationFactor
 * @property {{min: number, max: number}} [range] From `GET /replica-ranges`.
 */

/**
 * @typedef {Counts & TopicFields} Topic
 * @typedef {{totalTopics: number, totalPartitions: number, matchingTopics: number}} Totals
 * @typedef {Counts & Totals & {topics: Topic[]}} Summary
 */

/**
 * @typedef {object} Partition
 * @property {string} topicName
 * @property {number} partitionId
 * @property {string} state
 * @property {number | null} leaderId
 * @property {number[]} replicas
 * @property {number[]} isr
 * @property {number[]} [addingReplicas]
 * @property {number[]} [removingReplicas]
 * @property {number[]} [eligibleLeaderReplicas]
 */

/** @typedef {{partitions: Partition[], next: string | null}} PartitionList */

/**
 * @typedef {object} Load A broker in `GET /load`.
 * @property {number} id
 * @property {string | null} rack
 * @property {boolean} registered
 * @property {boolean} fenced
 * @property {boolean} cordoned
 * @property {number} replicas
 * @property {number} leaders
 * @property {number} preferredLeaders
 * @property {number} onlyCopies
 */

/**
 * @typedef {object} Registration A broker in `GET /brokers`.
 * @property {number} id
 * @property {string} address
 * @property {boolean} fenced
 * @property {boolean} [shuttingDown]
 * @property {number} registeredAt
 * @property {{name: string, host: string, port: number, securityProtocol?: string}[]} [listeners]
 */

/**
 * @typedef {{size?: BrokerSize, directories?: LogDirectory[]}} Disks
 * @typedef {{demoted?: boolean, quarantine?: Quarantine, findings?: Finding[]}} Conditions
 * @typedef {Load & Partial<Registration> & Disks & Conditions} Broker
 */

/**
 * @typedef {object} BrokerSize A broker in `GET /sizes`.
 * @property {number} id
 * @property {number | null} bytes
 * @property {number | null} capacityBytes
 * @property {number | null} freeBytes
 * @property {number | null} ageMs
 * @property {string | null} error
 */

/**
 * @typedef {object} DeletedTopic
 * @property {string} topicName
 * @property {number} numPartitions
 * @property {number} purgeInMs
 */

/**
 * @typedef {object} TopicSize A topic in `GET /sizes/topics`.
 * @property {string} topicName
 * @property {number} bytes
 * @property {number} replicaBytes
 * @property {number} ageMs
 * @property {(number | null)[]} partitionBytes
 */

/**
 * @typedef {object} Copy How far new replicas have caught up.
 * @property {number | null} bytes
 * @property {number | null} copiedBytes
 * @property {number | null} bytesPerSecond
 * @property {number | null} remainingMs
 */

/**
 * @typedef {object} MoveState
 * @property {string} topicName
 * @property {number} partitionId
 * @property {number[]} addingReplicas
 * @property {number[]} removingReplicas
 * @property {number[]} downBrokers
 * @property {string} waiting
 * @property {number} ageMs
 * @typedef {MoveState & Copy} Move
 */

/**
 * @typedef {object} JobFields
 * @property {number} id
 * @property {string} owner
 * @property {string} description
 * @property {string} state
 * @property {number | null} throttle
 * @property {number} submittedAtMs
 * @property {number | null} finishedAtMs
 * @property {{message: string}[]} waitingFor
 * @property {string | null} error
 * @typedef {Record<`${"completed" | "running" | "pending" | "failed"}Moves`, number>} MoveCounts
 * @typedef {JobFields & MoveCounts & Copy} Job From `GET /move-jobs`.
 */

/**
 * @typedef {object} ProgressLists
 * @property {string | null} unknownReason
 * @property {number} movingPartitions
 * @property {Move[]} moves
 * @property {{remedy: string | null}[]} [waitingFor]
 * @property {{leaderRate: number | null, followerRate: number | null}[]} throttles
 * @typedef {ProgressLists & Copy} Progress From `GET /reassignments/progress`.
 */

/**
 * @typedef {object} Plan From `POST /reassignments:plan`.
 * @property {unknown[]} moves
 * @property {BrokerChange[]} brokers
 * @property {number} skipped
 * @property {string[]} warnings
 * @property {string[]} checks
 * @property {number | null} bytes
 * @property {number | null} sizesAgeMs
 * @property {string | null} unknownReason
 */

/**
 * @typedef {object} BrokerChange
 * @property {number} id
 * @property {{replicas: number, leaders: number}} before
 * @property {{replicas: number, leaders: number}} after
 * @property {number | null} bytesBefore
 * @property {number | null} bytesAfter
 * @property {string | null} [fullestDirectory]
 * @property {number | null} [fullestDirectoryPercent]
 */

/**
 * @typedef {object} Acl
 * @property {string} resourceType
 * @property {string} patternType
 * @property {string} resourceName
 * @property {string} principal
 * @property {string} host
 * @property {string} operation
 * @property {string} permission
 */

/** @typedef {{entity: Record<string, string | null>, name: string, value: number}} Quota */

/** @typedef {{name: string, value: string | null, source: string, sensitive: boolean}} Config */

/**
 * @typedef {object} ClusterEvent
 * @property {string} id
 * @property {number} index
 * @property {number} timeMs
 * @property {string} kind
 * @property {string} subject
 * @property {number | null} jobId
 * @property {string} actor
 * @property {string} message
 * @property {string | null} evidence
 */

/**
 * @typedef {object} HistoryPage From `GET /events`.
 * @property {ClusterEvent[]} events
 * @property {boolean} hasMore
 * @property {number | null} startsAtMs
 * @property {{kind: string, dropped: number, startsAtMs: number}[]} truncated
 */

export {};

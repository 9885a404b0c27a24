// SPDX-License-Identifier: Apache-2.0
//
// The messages about access rules and SCRAM credentials.
#pragma once

#include "common/kafka/messages/message.h"

namespace millrace::kafka {

enum class AclResource : std::int8_t { kUnknown, kAny, kTopic, kGroup, kCluster, kTransactionalId };
enum class AclPattern : std::int8_t { kUnknown, kAny, kMatch, kLiteral, kPrefixed };
enum class AclOperation : std::int8_t { kUnknown, kAny, kAll, kRead, kWrite, kCreate, kDelete, kAlter, kDescribe };
enum class AclPermission : std::int8_t { kUnknown, kAny, kDeny, kAllow };

// A null matches everything.
struct DescribeAclsRequest {
    static constexpr Call kCall = Call::kDescribeAcls;
    AclResource resource_type_filter{};
    NullableString resource_name_filter{};
    AclPattern pattern_type_filter = AclPattern::kLiteral;
    NullableString principal_filter{};
    NullableString host_filter{};
    AclOperation operation{};
    AclPermission permission_type{};
    MR_WALK {
        MR_FIELD(resource_type_filter);
        MR_FIELD(resource_name_filter);
        if (v.version >= 1) MR_FIELD(pattern_type_filter);
        MR_FIELD(principal_filter);
        MR_FIELD(host_filter);
        MR_FIELD(operation);
        MR_FIELD(permission_type);
    }
};

struct DescribeAclsResponse {
    static constexpr Call kCall = Call::kDescribeAcls;
    struct Acl {
        std::string principal{};
        std::string host{};
        AclOperation operation{};
        AclPermission permission_type{};
        MR_WALK {
            MR_FIELD(principal);
            MR_FIELD(host);
            MR_FIELD(operation);
            MR_FIELD(permission_type);
        }
    };
    struct Resource {
        AclResource resource_type{};
        std::string resource_name{};
        AclPattern pattern_type = AclPattern::kLiteral;
        std::vector<Acl> acls{};
        MR_WALK {
            MR_FIELD(resource_type);
            MR_FIELD(resource_name);
            if (v.version >= 1) MR_FIELD(pattern_type);
            MR_FIELD(acls);
        }
    };
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    NullableString error_message{};
    std::vector<Resource> resources{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
        MR_FIELD(error_message);
        MR_FIELD(resources);
    }
};

struct CreateAclsRequest {
    static constexpr Call kCall = Call::kCreateAcls;
    struct Creation {
        AclResource resource_type{};
        std::string resource_name{};
        AclPattern resource_pattern_type = AclPattern::kLiteral;
        std::string principal{};
        std::string host{};
        AclOperation operation{};
        AclPermission permission_type{};
        MR_WALK {
            MR_FIELD(resource_type);
            MR_FIELD(resource_name);
            if (v.version >= 1) MR_FIELD(resource_pattern_type);
            MR_FIELD(principal);
            MR_FIELD(host);
            MR_FIELD(operation);
            MR_FIELD(permission_type);
        }
    };
    std::vector<Creation> creations{};
    MR_WALK { MR_FIELD(creations); }
};

struct CreateAclsResponse {
    static constexpr Call kCall = Call::kCreateAcls;
    struct Outcome {
        Code error_code = Code::kNone;
        NullableString error_message{};
        MR_WALK {
            MR_FIELD(error_code);
            MR_FIELD(error_message);
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<Outcome> results{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(results);
    }
};

struct DeleteAclsRequest {
    static constexpr Call kCall = Call::kDeleteAcls;
    std::vector<DescribeAclsRequest> filters{};
    MR_WALK { MR_FIELD(filters); }
};

struct DeleteAclsResponse {
    static constexpr Call kCall = Call::kDeleteAcls;
    struct Acl {
        Code error_code = Code::kNone;
        NullableString error_message{};
        AclResource resource_type{};
        std::string resource_name{};
        AclPattern pattern_type = AclPattern::kLiteral;
        std::string principal{};
        std::string host{};
        AclOperation operation{};
        AclPermission permission_type{};
        MR_WALK {
            MR_FIELD(error_code);
            MR_FIELD(error_message);
            MR_FIELD(resource_type);
            MR_FIELD(resource_name);
            if (v.version >= 1) MR_FIELD(pattern_type);
            MR_FIELD(principal);
            MR_FIELD(host);
            MR_FIELD(operation);
            MR_FIELD(permission_type);
        }
    };
    struct Outcome {
        Code error_code = Code::kNone;
        NullableString error_message{};
        std::vector<Acl> matching_acls{};
        MR_WALK {
            MR_FIELD(error_code);
            MR_FIELD(error_message);
            MR_FIELD(matching_acls);
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<Outcome> filter_results{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(filter_results);
    }
};

struct DescribeUserScramCredentialsRequest {
    static constexpr Call kCall = Call::kDescribeUserScramCredentials;
    struct User {
        std::string name{};
        MR_WALK { MR_FIELD(name); }
    };
    std::optional<std::vector<User>> users{};
    MR_WALK { MR_FIELD(users); }
};

struct DescribeUserScramCredentialsResponse {
    static constexpr Call kCall = Call::kDescribeUserScramCredentials;
    struct Credential {
        std::int8_t mechanism = 0;
        std::int32_t iterations = 0;
        MR_WALK {
            MR_FIELD(mechanism);
            MR_FIELD(iterations);
        }
    };
    struct Outcome {
        std::string user{};
        Code error_code = Code::kNone;
        NullableString error_message{};
        std::vector<Credential> credential_infos{};
        MR_WALK {
            MR_FIELD(user);
            MR_FIELD(error_code);
            MR_FIELD(error_message);
            MR_FIELD(credential_infos);
        }
    };
    std::int32_t throttle_time_ms = 0;
    Code error_code = Code::kNone;
    NullableString error_message{};
    std::vector<Outcome> results{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(error_code);
        MR_FIELD(error_message);
        MR_FIELD(results);
    }
};

struct AlterUserScramCredentialsRequest {
    static constexpr Call kCall = Call::kAlterUserScramCredentials;
    struct Deletion {
        std::string name{};
        std::int8_t mechanism = 0;
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(mechanism);
        }
    };
    struct Upsertion {
        std::string name{};
        std::int8_t mechanism = 0;
        std::int32_t iterations = 0;
        Bytes salt{};
        Bytes salted_password{};
        MR_WALK {
            MR_FIELD(name);
            MR_FIELD(mechanism);
            MR_FIELD(iterations);
            MR_FIELD(salt);
            MR_FIELD(salted_password);
        }
    };
    std::vector<Deletion> deletions{};
    std::vector<Upsertion> upsertions{};
    MR_WALK {
        MR_FIELD(deletions);
        MR_FIELD(upsertions);
    }
};

struct AlterUserScramCredentialsResponse {
    static constexpr Call kCall = Call::kAlterUserScramCredentials;
    struct Outcome {
        std::string user{};
        Code error_code = Code::kNone;
        NullableString error_message{};
        MR_WALK {
            MR_FIELD(user);
            MR_FIELD(error_code);
            MR_FIELD(error_message);
        }
    };
    std::int32_t throttle_time_ms = 0;
    std::vector<Outcome> results{};
    MR_WALK {
        MR_FIELD(throttle_time_ms);
        MR_FIELD(results);
    }
};

}  // namespace millrace::kafka

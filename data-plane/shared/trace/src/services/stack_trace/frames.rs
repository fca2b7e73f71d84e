//! Decides whose code a frame is, and names it without the parts that differ between builds.

const MAX_NAME_BYTES: usize = 160;
/// A minifier gives functions names of up to this length.
const MAX_MINIFIED_BYTES: usize = 2;

/// The namespaces of the JVM, its languages and .NET.
const RUNTIME_NAMESPACES: &str = "\
    java. javax. jakarta. jdk. sun. com.sun. kotlin. kotlinx. scala. groovy. org.codehaus.groovy. \
    clojure. android. androidx. com.android. dalvik. org.graalvm. com.oracle.svm. System. Interop. \
    lambda_method";
/// The namespaces of common libraries. The frames of the JVM and .NET have no path that would show
/// them. A library that has moved is listed with both namespaces.
const LIBRARY_NAMESPACES: &str = "\
    akka. aws.sdk. aws.smithy. cats. ch.qos. co.elastic. com.alibaba.fastjson com.amazonaws. \
    com.anthropic. com.auth0. com.azure. com.clickhouse. com.couchbase. com.ctc.wstx. com.datastax. \
    com.fasterxml. com.github.benmanes. com.google. com.hazelcast. com.ibm. com.linecorp.armeria. \
    com.microsoft. com.mongodb. com.mysql. com.netflix. com.newrelic. com.nimbusds. com.openai. \
    com.querydsl. com.rabbitmq. com.squareup. com.stripe. com.thoughtworks.xstream. com.zaxxer. \
    datadog. dev.failsafe. dev.langchain4j. feign. freemarker. fs2. graphql. io.agroal. io.asyncer. \
    io.awspring. io.circe. io.confluent. io.dropwizard. io.fabric8. io.github.resilience4j. io.grpc. \
    io.helidon. io.javalin. io.jsonwebtoken. io.ktor. io.kubernetes. io.lettuce. io.micrometer. \
    io.micronaut. io.minio. io.nats. io.netty. io.opentelemetry. io.quarkus. io.r2dbc. io.reactivex. \
    io.sentry. io.smallrye. io.temporal. io.undertow. io.valkey. io.vavr. io.vertx. liquibase. \
    net.bytebuddy. net.jodah. okhttp3. okio. oracle. org.apache. org.aspectj. org.asynchttpclient. \
    org.bouncycastle. org.bson. org.eclipse. org.ehcache. org.elasticsearch. org.flywaydb. \
    org.glassfish. org.h2. org.hibernate. org.http4s. org.infinispan. org.jboss. org.jdbi. \
    org.jetbrains.exposed. org.jooq. org.json. org.mariadb. org.mybatis. org.neo4j. org.opensearch. \
    org.postgresql. org.quartz. org.redisson. org.slf4j. org.snakeyaml. org.springframework. \
    org.sqlite. org.thymeleaf. org.wildfly. org.xnio. org.yaml. play. reactor. redis.clients. \
    retrofit2. software.amazon. tools.jackson. zio. \
    Akka. Amazon. AutoMapper. Autofac. Azure. Castle. Confluent. CsvHelper. Dapper. Dapr. Duende. \
    Elastic. FastEndpoints. FluentValidation. Flurl. Google. Grpc. Hangfire. HotChocolate. \
    IdentityServer4. Mapster. Marten. MassTransit. MediatR. Microsoft. MongoDB. MySql. \
    MySqlConnector. NATS. NHibernate. NLog. NServiceBus. Newtonsoft. Npgsql. OpenAI. OpenTelemetry. \
    Oracle. Orleans. Polly. Pomelo. Quartz. RabbitMQ. Rebus. Refit. RestSharp. Sentry. Serilog. \
    StackExchange. Stripe. Wolverine. Yarp. \
    Aws. Doctrine. GuzzleHttp. Illuminate. Laminas. Monolog. PDO. PDOStatement. Predis. Slim. \
    Symfony. Twig. Zend.";
/// Parts of the namespaces to which builds move their private copies of libraries.
const RELOCATION_MARKERS: &str = ".shaded. .repackaged.";
/// Parts of the names of proxies and other classes that are generated at run time.
const GENERATED_MARKERS: &str = "$$Lambda $$Enhancer $$FastClass CGLIB$ $Proxy $HibernateProxy \
    $ByteBuddy $$_Weld _ClientProxy. _Subclass. .access$ InvokeStub_";
/// The top-level packages of Go's standard library.
const GO_PACKAGES: &str = "\
    archive bufio bytes cmp compress container context crypto database debug embed encoding errors \
    expvar flag fmt go hash html image index internal io iter log maps math mime net os path plugin \
    reflect regexp runtime slices sort strconv strings sync syscall testing text time unicode unique \
    uuid weak";
/// Parts of the paths into which package managers install libraries.
const LIBRARY_PATHS: &str =
    "/site-packages/ /dist-packages/ /node_modules/ /gems/ /vendor/ /pkg/mod/ /.cargo/";
const RUNTIME_PATHS: &str = "/lib/python /lib64/python /Lib/ /lib/ruby/ /rustc/";
/// File names that frameworks repeat in many directories, so that the directory is part of the name.
const COMMON_FILES: &str = "__init__ admin api controller forms handler handlers index models page \
    route router routes serializers service services show tasks utils views";
/// Directories that hold a whole application, and so depend on how it is deployed.
const ROOT_DIRECTORIES: &str = "app assets build current dist js lib out src static";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Language {
    /// The languages of the JVM and .NET, whose frames have the full name of a method.
    Managed,
    JavaScript,
    Python,
    Go,
    Ruby,
    Php,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Owner {
    Application,
    Library,
    /// The language's runtime, or code that it generates.
    Runtime,
}

/// A frame as it is printed. The function or the file can be empty.
#[derive(Debug, Clone, Copy)]
pub(super) struct Frame<'a> {
    pub(super) language: Language,
    function: &'a str,
    file: &'a str,
}

impl<'a> Frame<'a> {
    pub(super) fn new(language: Language, function: &'a str, file: &'a str) -> Self {
        let function = match language {
            // The JVM prints a class loader and a module before the class, each with a slash.
            Language::Managed if !function.contains("/0x") => last_part(function, &['/']),
            _ => function,
        };
        Self {
            language,
            function,
            file,
        }
    }

    pub(super) fn owner(&self) -> Owner {
        let function = self.function;
        let file = format!("/{}", self.file.replace('\\', "/"));
        match self.language {
            Language::Managed => namespace_owner(function),
            // A built-in function has neither a file nor a class.
            Language::Php if self.file.is_empty() => match function.contains(['\\', '>', ':']) {
                true => namespace_owner(&php_function(function)),
                false => Owner::Runtime,
            },
            _ if words(LIBRARY_PATHS).any(|it| file.contains(it)) => Owner::Library,
            // With `-trimpath`, only the version in its path shows that a module is a dependency.
            Language::Go if file.contains("@v") => Owner::Library,
            Language::Go => {
                let package = function.split(['/', '.']).next().unwrap_or_default();
                let is_domain =
                    function.contains('/') && !function.starts_with(&format!("{package}/"));
                match words(GO_PACKAGES).any(|it| it == package) && !is_domain {
                    true => Owner::Runtime,
                    false => Owner::Application,
                }
            }
            _ if words("/node: /internal/ /<").any(|it| file.starts_with(it)) => Owner::Runtime,
            _ if words(RUNTIME_PATHS).any(|it| file.contains(it)) && !file.ends_with(".php") => {
                Owner::Runtime
            }
            _ => Owner::Application,
        }
    }

    /// Returns a name without line numbers, the directory of the deployment, and the numbers and
    /// hashes that compilers and bundlers generate. Returns `None` if nothing is left.
    pub(super) fn stable_name(&self) -> Option<String> {
        let (function, needs_file) = match self.language {
            Language::Managed => (managed_function(self.function), false),
            Language::Go => (go_function(self.function), false),
            Language::JavaScript => (script_function(self.function).to_owned(), true),
            Language::Python => (self.function.to_owned(), true),
            Language::Ruby => (ruby_function(self.function).to_owned(), true),
            Language::Php => {
                let function = php_function(self.function);
                let is_method = function.contains('.');
                (function, !is_method)
            }
        };
        // Python's `<lambda>` and `<listcomp>` belong to the function in the next frame.
        if function.starts_with('<') && !matches!(&*function, "<module>" | "<main>") {
            return None;
        }

        let file = needs_file.then(|| stable_file(self.file));
        let mut name = match file.filter(|it| !it.is_empty()) {
            Some(file) if function.is_empty() => file,
            Some(file) => format!("{function} ({file})"),
            None => function,
        };
        name.retain(|it| !it.is_control());
        name.truncate(name.floor_char_boundary(MAX_NAME_BYTES));
        Some(name).filter(|it| !it.is_empty())
    }
}

fn words(list: &str) -> impl Iterator<Item = &str> {
    list.split_ascii_whitespace()
}

fn last_part<'a>(text: &'a str, separators: &[char]) -> &'a str {
    text.rsplit(separators).next().unwrap_or(text)
}

fn has_digit(text: &str) -> bool {
    text.contains(|it: char| it.is_ascii_digit())
}

fn without_final_digits(text: &str) -> &str {
    text.trim_end_matches(|it: char| it.is_ascii_digit())
}

fn namespace_owner(function: &str) -> Owner {
    if words(RUNTIME_NAMESPACES).any(|it| function.starts_with(it)) {
        Owner::Runtime
    } else if words(LIBRARY_NAMESPACES).any(|it| function.starts_with(it))
        || words(RELOCATION_MARKERS).any(|it| function.contains(it))
    {
        Owner::Library
    } else if words(GENERATED_MARKERS).any(|it| function.contains(it)) {
        Owner::Runtime
    } else {
        Owner::Application
    }
}

/// Names a lambda, an anonymous class or a state machine after the method that contains it.
fn managed_function(function: &str) -> String {
    let function = function.split('[').next().unwrap_or_default();
    let mut parts = Vec::new();
    for part in function.split(['.', '+']) {
        // C# compiles to `<Save>d__3.MoveNext`, and to `<>c__DisplayClass1_0.<Save>b__0`.
        if part.starts_with('<') && part.contains("__") && !part.starts_with("<>") {
            parts.extend(part.trim_start_matches('<').split('>').next());
            let local_function = part.split_once(">g__").map(|(_, rest)| rest);
            parts.extend(local_function.and_then(|it| it.split('|').next()));
            break;
        }
        if part.starts_with("<>") {
            continue;
        }
        // The JVM's compilers write `lambda$save$0`, `Orders$1` and `$anonfun$save$2`.
        let pieces = part.split(['$', '`']).filter(|piece| {
            let word = without_final_digits(piece).trim_end_matches('-');
            !word.is_empty() && !words("lambda anonfun anon adapted default").any(|it| it == word)
        });
        parts.extend(pieces.map(|it| match it.starts_with("_closure") {
            true => without_final_digits(it),
            false => it,
        }));
    }
    parts.join(".")
}

/// Removes the import path, type parameters, and the numbered names of closures.
fn go_function(function: &str) -> String {
    let function = function.replace("[...]", "");
    let parts = last_part(&function, &['/']).split('.').filter_map(|part| {
        let part = part.split('-').next()?;
        let is_closure = matches!(
            without_final_digits(part),
            "" | "func" | "gowrap" | "deferwrap"
        );
        (!is_closure).then_some(part)
    });
    Vec::from_iter(parts).join(".")
}

/// Returns the name of a function without its receiver, which depends on how it was called. Returns
/// an empty string for an anonymous or minified function.
fn script_function(function: &str) -> &str {
    let function = function.split(" [as ").next().unwrap_or_default();
    let function = function.trim_end_matches(['/', '<']);
    let name = last_part(function, &[' ', '.', '*', '/']);
    // Bundlers number the functions whose names collide, as in `price$1`.
    let name = without_final_digits(name).strip_suffix('$').unwrap_or(name);
    match name.len() <= MAX_MINIFIED_BYTES || name.starts_with('<') {
        true => "",
        false => name,
    }
}

/// Removes `block in`, and the class that Ruby prints since version 3.4.
fn ruby_function(function: &str) -> &str {
    let name = last_part(function, &[' ', '#', '.']);
    // The method of a compiled template has a hash in its name.
    match name.starts_with('_') && name.contains("__") && has_digit(name) {
        true => "",
        false => name,
    }
}

/// Writes a function as OpenTelemetry for PHP does, with dots. Returns an empty string for closures
/// and the methods of anonymous classes, whose names can contain a path and a line.
fn php_function(function: &str) -> String {
    if function.contains(['{', '@']) {
        return String::new();
    }
    function
        .replace("->", ".")
        .replace("::", ".")
        .replace('\\', ".")
}

/// Returns the name of a file without a bundler's hash, and with its directory if the name is common.
fn stable_file(path: &str) -> String {
    let path = path.split(['?', '#']).next().unwrap_or_default();
    let mut parts = path.rsplit(['/', '\\']).filter(|it| !it.is_empty());
    let name = parts.next().unwrap_or_default();
    let (stem, extension) = name.rsplit_once('.').unwrap_or((name, ""));

    let is_bundle = matches!(extension, "js" | "mjs" | "cjs");
    let kept = stem.split_inclusive(['.', '-']).enumerate();
    let kept = kept.take_while(|(at, part)| !is_hash(part, is_bundle && *at > 0));
    let stem = String::from_iter(kept.map(|(_, part)| part));
    let stem = stem.trim_end_matches(['.', '-']);
    if stem.is_empty() {
        return String::new();
    }

    let is_common = words(COMMON_FILES).any(|it| stem.split('.').next() == Some(it));
    let directory = parts.next().filter(|directory| {
        is_common
            && parts.next().is_some_and(|it| !it.ends_with(':'))
            && !has_digit(directory)
            && !words(ROOT_DIRECTORIES).any(|it| it == *directory)
    });
    let name = format!("{stem}.{extension}");
    let name = name.trim_end_matches('.');
    directory.map_or_else(|| name.to_owned(), |it| format!("{it}/{name}"))
}

/// Whether a part of a file name is a number or a hash. After the name of a bundle, a hash can also
/// be in Base64, as in `index-DiwrgTda.js`.
fn is_hash(part: &str, follows_bundle_name: bool) -> bool {
    const MIN_HASH_BYTES: usize = 8;

    let part = part.trim_end_matches(['.', '-']);
    let is_hexadecimal = part.bytes().all(|it| it.is_ascii_hexdigit());
    without_final_digits(part).is_empty()
        || (is_hexadecimal && part.len() >= MIN_HASH_BYTES)
        || (follows_bundle_name && (has_digit(part) || part.contains(char::is_uppercase)))
}

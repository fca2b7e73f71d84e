use super::find_root_cause;

/// Checks the cause, as `Type: message` or empty, and the frames of a stack trace.
#[track_caller]
fn assert_cause(stack_trace: &str, cause: &str, frames: &[&str]) {
    let found = find_root_cause(stack_trace);
    let heading = found
        .heading
        .map(|it| format!("{}: {}", it.kind, it.message));
    assert_eq!(heading.unwrap_or_default(), cause);
    assert_eq!(found.frames, frames);

    // SDKs truncate long attributes anywhere.
    for (end, _) in stack_trace.char_indices() {
        assert!(find_root_cause(&stack_trace[..end]).frames.len() <= 2);
    }
}

#[test]
fn the_message_of_a_cause_continues_after_a_colon() {
    for (message, expected) in [
        (
            "ended with:\n\tstatus = DENIED\n\tmore",
            "ended with:\n\tstatus = DENIED",
        ),
        ("ended with:", "ended with:"),
        ("ended\nmore", "ended"),
    ] {
        assert_cause(
            &format!("Failed\nCaused by: RpcError: {message}\n\tat shop.Stock.take(Stock.java:3)"),
            &format!("RpcError: {expected}"),
            &["shop.Stock.take"],
        );
    }
}

#[test]
fn java_skips_libraries_proxies_and_suppressed_exceptions() {
    assert_cause(
        "java.util.concurrent.CompletionException: failed
\tat java.base/java.util.concurrent.CompletableFuture.join(CompletableFuture.java:315)
\tat shop.Errors.wrap(Errors.java:3)
\tat shop.Stock$$SpringCGLIB$$0.take(<generated>)
\tat shop.Stock$$Lambda$14/0x0000000800c03000.run(Unknown Source)
\tat app//shop.Orders.post(Orders.java:8)
\tSuppressed: java.io.IOException: cannot close
\t\tat shop.Files.close(Files.java:1)
\tCaused by: java.io.EOFException
\t\tat shop.Files.flush(Files.java:2)
Caused by: org.postgresql.util.PSQLException: ERROR: deadlock detected
  Detail: look at this (twice)
\tat org.postgresql.jdbc.PgStatement.execute(PgStatement.java:496)
\tat jdk.proxy2/jdk.proxy2.$Proxy87.save(Unknown Source)
\tat shop.Stock.lambda$take$3(Stock.java:21) ~[shop-1.4.jar:1.4]
\tat shop.Stock.take(Stock.java:20)
\t... 3 more
",
        "org.postgresql.util.PSQLException: ERROR: deadlock detected",
        &["shop.Stock.take", "shop.Orders.post"],
    );
}

#[test]
fn a_library_that_has_moved_is_still_a_library() {
    for package in [
        "com.fasterxml.jackson",
        "tools.jackson",
        "shop.shaded.jackson",
        "net.jodah.failsafe",
        "dev.failsafe",
        "co.elastic.clients",
        "org.opensearch",
        "io.valkey",
    ] {
        let text = format!(
            "shop.Failed\n\tat {package}.Reader.read(A.java:5)\n\tat shop.Orders.load(A.java:5)"
        );
        assert_eq!(
            find_root_cause(&text).frames,
            ["shop.Orders.load"],
            "{package}"
        );
    }
}

#[test]
fn a_cause_without_frames_of_the_application_has_those_of_its_wrapper() {
    let cause = "Caused by: java.net.ConnectException\n\tat io.netty.Socket.connect(Socket.java:1)";
    let wrapped = format!("shop.Failed\n\tat shop.Bank.charge(Bank.java:1)\n{cause}");
    let heading = "java.net.ConnectException: ";
    assert_cause(&wrapped, heading, &["shop.Bank.charge"]);
    assert_cause(cause, heading, &["io.netty.Socket.connect"]);
}

#[test]
fn generated_names_are_the_same_in_every_build() {
    for (frame, expected) in [
        ("at shop.Cart$2.run(Cart.java:1)", "shop.Cart.run"),
        ("at shop.Cart.<init>(Cart.java:1)", "shop.Cart.<init>"),
        (
            "at shop@1.2/shop.S3Cart.add(Cart.java:1)",
            "shop.S3Cart.add",
        ),
        ("at shop.Cart.add$lambda-7(Cart.kt:1)", "shop.Cart.add"),
        (
            "at shop.Cart$.$anonfun$add$2(Cart.scala:1)",
            "shop.Cart.add",
        ),
        ("at Shop.Cart.<Add>d__12.MoveNext()", "Shop.Cart.Add"),
        (
            "at Shop.Cart.<>c__DisplayClass4_0.<<Add>b__1>d.MoveNext()",
            "Shop.Cart.Add",
        ),
        (
            "at Shop.Cart.<Add>g__Check|4_0(Int32 n)",
            "Shop.Cart.Add.Check",
        ),
        (
            "at Shop.Cart`1.Add[T](T item) in C:\\a b\\Cart.cs:line 7",
            "Shop.Cart.Add",
        ),
        (
            "at async Cart.add [as put] (/srv/v12/cart.js:1:2)",
            "add (cart.js)",
        ),
        (
            "at add$1 (https://shop.example/main.3f2a9c1b.js?v=2:1:2)",
            "add (main.js)",
        ),
        (
            "at Xe (https://shop.example/assets/index-DiwrgTda.js:1:2)",
            "index.js",
        ),
        ("at add (/app/.next/server/chunks/8472.js:1:2)", "add"),
        (
            "at Object.<anonymous> (/app/cart/index.js:1:2)",
            "cart/index.js",
        ),
        (
            "at async file:///app/order-items.mjs:1:2",
            "order-items.mjs",
        ),
        ("add/<@https://shop.example/cart.js:1:2", "add (cart.js)"),
        (
            "  File \"/srv/2027-01-04/views.py\", line 1, in get",
            "get (views.py)",
        ),
        (
            "  File \"C:\\shop\\cart\\views.py\", line 1, in get",
            "get (cart/views.py)",
        ),
        (
            "/app/cart.rb:1:in `block (2 levels) in add'",
            "add (cart.rb)",
        ),
        ("/app/cart.rb:1:in 'Shop::Cart#add'", "add (cart.rb)"),
        (
            "/app/cart.html.erb:1:in `_app_cart_html_erb__41_20'",
            "cart.html.erb",
        ),
        (
            "shop/cart.Map[...].func2.1({0x1, 0x2})\n\t/src/cart.go:1 +0x1d",
            "cart.Map",
        ),
        (
            "go.example/shop/cart.(*Cart).Add\n\t/src/cart.go:1",
            "cart.(*Cart).Add",
        ),
    ] {
        assert_cause(frame, "", &[expected]);
    }
}

#[test]
fn dotnet_has_the_first_inner_exception() {
    assert_cause(
        "System.AggregateException: One or more errors occurred. (a) (b)\r
 ---> System.Net.Http.HttpRequestException: Connection refused (bank:443)\r
 ---> System.Net.Sockets.SocketException (111): Connection refused\r
   at System.Net.Sockets.Socket.ConnectAsync(EndPoint to)\r
   --- End of inner exception stack trace ---\r
   at Polly.Retry.RetryEngine.Run[TResult](Func`3 action)\r
   at Shop.Bank.ChargeAsync(Card card) in /src/Bank.cs:line 12\r
--- End of stack trace from previous location ---\r
   at lambda_method41(Closure, Object)\r
   --- End of inner exception stack trace ---\r
 ---> (Inner Exception #1) System.TimeoutException: b\r
   at Shop.Mail.Send()<---",
        "System.Net.Sockets.SocketException: Connection refused",
        &["Shop.Bank.ChargeAsync"],
    );
    assert_cause(
        "Shop.Failed: a ---> Shop.Inner: b ---> System.FormatException: c\n   at Shop.Dates.Read()",
        "System.FormatException: c",
        &["Shop.Dates.Read"],
    );
}

#[test]
fn node_skips_its_own_modules_and_packages() {
    assert_cause(
        "TypeError: fetch failed
    at node:internal/deps/undici/undici:13502:13
    at Array.map (<anonymous>)
    at request (/app/node_modules/got/index.js:1:2)
    at async charge (/app/bank.js:7:3)
    at async Promise.all (index 0)
    at async post (/app/orders.js:9:1) {
  [cause]: Error: connect ECONNREFUSED 127.0.0.1:443
      at TCPConnectWrap.afterConnect [as oncomplete] (node:net:1611:16) {
    errno: -111
  }
}",
        "Error: connect ECONNREFUSED 127.0.0.1:443",
        &["charge (bank.js)", "post (orders.js)"],
    );
}

const PYTHON_CAUSE: &str = r#"Traceback (most recent call last):
  File "/app/orders.py", line 3, in post
    charge()
  File "/app/bank.py", line 8, in charge
    return [send(it) for it in cards]
           ^^^^^^^^^^^^^^^^^^^^^^^^^^
  File "/app/bank.py", line 8, in <listcomp>
  File "/venv/lib/python3.11/site-packages/urllib3/connection.py", line 1, in connect
  File "/usr/lib/python3.11/socket.py", line 2, in create_connection
ConnectionRefusedError: [Errno 111] Connection refused
"#;

#[test]
fn python_follows_causes_but_not_a_bug_in_a_handler() {
    let chained = |separator: &str, source: &str| {
        let frame = format!("  File \"/app/orders.py\", line 5, in undo\n    {source}");
        format!(
            "{PYTHON_CAUSE}\n{separator}\n\nTraceback (most recent call last):\n{frame}\nFailed"
        )
    };
    let direct = "The above exception was the direct cause of the following exception:";
    let handling = "During handling of the above exception, another exception occurred:";
    let cause = "ConnectionRefusedError: [Errno 111] Connection refused";
    let frames = ["charge (bank.py)", "post (orders.py)"];

    assert_cause(PYTHON_CAUSE, "", &frames);
    assert_cause(&chained(direct, "fail()"), cause, &frames);
    assert_cause(&chained(handling, "raise Failed()"), cause, &frames);
    assert_cause(&chained(handling, "log[id]"), "", &["undo (orders.py)"]);
}

#[test]
fn the_cause_of_an_exception_group_is_its_first_member() {
    assert_cause(
        r#"  + Exception Group Traceback (most recent call last):
  |   File "/app/main.py", line 9, in post
  | ExceptionGroup: outer (2 sub-exceptions)
  +-+---------------- 1 ----------------
    | ExceptionGroup: inner (1 sub-exception)
    +-+---------------- 1 ----------------
      | Traceback (most recent call last):
      |   File "/app/stock.py", line 8, in take
      | shop.NoStock: sold out
      | 
      | The above exception was the direct cause of the following exception:
      | 
      | ValueError: cannot order
      +------------------------------------
    +---------------- 2 ----------------
    | TimeoutError
    +------------------------------------
"#,
        "shop.NoStock: sold out",
        &["take (stock.py)"],
    );
}

#[test]
fn go_starts_at_the_panic() {
    assert_cause(
        "goroutine 7 [running]:
go.opentelemetry.io/otel/sdk/trace.recordStackTrace()
\t/go/pkg/mod/go.opentelemetry.io/otel/sdk@v1.30.0/trace/span.go:541 +0x3b
shop/web.Recover.func1.1()
\t/src/web/recover.go:14 +0x45
panic({0x4a1b20?, 0x55c9d0?})
\t/usr/local/go/src/runtime/panic.go:785 +0x132
encoding/json.Unmarshal(...)
\t/usr/local/go/src/encoding/json/decode.go:1
shop/cart.(*Cart).Add(0x0, {0x1, 0x2})
\t/src/cart/cart.go:12 +0x1d
github.com/gin-gonic/gin.(*Context).Next(...)
\tgithub.com/gin-gonic/gin@v1.10.0/context.go:185
net/http.HandlerFunc.ServeHTTP(0x0?)
\t/usr/local/go/src/net/http/server.go:2220 +0x29
created by main.serve in goroutine 1
\t/src/main.go:3 +0x485
",
        "",
        &["cart.(*Cart).Add"],
    );
}

#[test]
fn ruby_has_its_cause_last() {
    assert_cause(
        "/app/orders.rb:9:in `rescue in post': cannot order (Shop::Failed)
\tfrom /app/orders.rb:5:in `post'
/usr/local/bundle/gems/pg-1.5.4/lib/pg.rb:7:in `exec': ERROR: deadlock (PG::TRDeadlockDetected)
\tfrom <internal:kernel>:187:in `loop'
\tfrom /app/stock.rb:2:in `block in take'
\tfrom /app/stock.rb:1:in `take'
\tfrom /app/orders.rb:6:in `post'
",
        "PG::TRDeadlockDetected: ERROR: deadlock",
        &["take (stock.rb)", "post (orders.rb)"],
    );
}

#[test]
fn php_has_the_same_frames_in_both_formats() {
    let cause = "PDOException: no table in shop";
    let frames = ["App.Stock.take", "App.Orders.post"];
    assert_cause(
        r"PDOException: no table in shop in /app/vendor/db/Connection.php:2
Stack trace:
#0 /app/vendor/db/Connection.php(2): PDO->prepare('SELECT (a): b')
#1 /app/src/Stock.php(4): Db\Connection->run()
#2 [internal function]: App\Stock::take(NULL)
#3 /app/src/Orders.php(9): array_map(Object(Closure), Array)
#4 /app/index.php(3): App\Orders->post()
#5 {main}

Next App\Failed: cannot order in /app/src/Orders.php:11
Stack trace:
#0 /app/index.php(3): App\Orders->post()
#1 {main}",
        cause,
        &frames,
    );
    assert_cause(
        "App.Failed: cannot order
\tat App.Orders.post(Orders.php:11)
Caused by: PDOException: no table in shop
\tat Illuminate.Database.Connection.run(Connection.php:2)
\tat App.Stock.take(Stock.php:4)
\t... 1 more",
        cause,
        &frames,
    );
}

#[test]
fn text_in_an_unknown_format_has_no_frames() {
    for text in [
        "",
        "goroutine 1 [running]:",
        "sent to ada@example.com\nat Ada Byron (home)",
    ] {
        assert_cause(text, "", &[]);
    }
}
